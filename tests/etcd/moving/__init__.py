"""Keys move from a real etcd to Quorate, and back."""
