"""What Quorate knows of Milvus' processes, and what it does when one dies."""

SIDES = {
    "etcd": "etcd 3.5",
    "quorate": "Quorate as etcd",
    "both": "Quorate as etcd and query coordinator",
}
