"""What `keys show` says of each kind of value, with every name of every enum in it."""

import json
from datetime import UTC, datetime
from typing import NamedTuple

from harness.checks import require
from harness.groups import Quorate
from lab.modules.values import Encoder, Tree, Value, hybrid

ROOT, DRAWS = "kinds/meta", 4


class Kind(NamedTuple):
    """Each word of `fields` is our name, Milvus' name and a form of `Forms` or an enum."""

    folder: str
    message: str
    fields: str


KINDS = [
    Kind(
        "root-coord/database/db-info",
        "etcd.DatabaseInfo",
        "name:name:text id:id:id state:state:etcd.DatabaseState",
    ),
    Kind(
        "root-coord/database/collection-info/1",
        "etcd.CollectionInfo",
        """name:schema.name:text description:schema.description:text id:ID:id database:db_id:id
        state:state:etcd.CollectionState consistency:consistency_level:common.ConsistencyLevel
        shards:shards_num:count channels:virtual_channel_names:texts created:create_time:hybrid""",
    ),
    Kind(
        "root-coord/partitions/1",
        "etcd.PartitionInfo",
        """name:partitionName:text id:partitionID:id collection:collection_id:id
        state:state:etcd.PartitionState created:partition_created_timestamp:hybrid""",
    ),
    Kind(
        "root-coord/fields/1",
        "schema.FieldSchema",
        """name:name:text id:fieldID:count type:data_type:schema.DataType auto_id:autoID:flag
        parameters:type_params:pairs primary_key:is_primary_key:flag nullable:nullable:flag
        partition_key:is_partition_key:flag""",
    ),
    Kind(
        "datacoord-meta/s/1/2",
        "data.SegmentInfo",
        """id:ID:id collection:collectionID:id partition:partitionID:id rows:num_of_rows:count
        state:state:common.SegmentState level:level:data.SegmentLevel channel:insert_channel:text
        from:start_position.timestamp:hybrid until:dml_position.timestamp:hybrid
        compacted_from:compactionFrom:ids dropped:dropped_at:nanos importing:is_importing:flag
        invisible:is_invisible:flag""",
    ),
    Kind(
        "datacoord-meta/binlog/1/2/3",
        "data.FieldBinlog",
        """field:fieldID:count entries:binlogs.entries_num:count bytes:binlogs.log_size:count
        log_ids:binlogs.logID:id paths:binlogs.log_path:text""",
    ),
    Kind(
        "datacoord-meta/channel-cp",
        "msg.MsgPosition",
        "channel:channel_name:text time:timestamp:hybrid",
    ),
    Kind(
        "channelwatch/1",
        "data.ChannelWatchInfo",
        """state:state:data.ChannelWatchState since:startTs:seconds channel:vchan.channelName:text
        collection:vchan.collectionID:id reads_from:vchan.seek_position.timestamp:hybrid""",
    ),
    Kind(
        "streamingcoord-meta/pchannel",
        "streaming.PChannelMeta",
        """state:state:streaming.PChannelMetaState channel:channel.name:text term:channel.term:count
        node:node.server_id:id address:node.address:text
        assigned:last_assign_timestamp_seconds:seconds""",
    ),
    Kind(
        "streamingcoord-meta/broadcast-task",
        "streaming.BroadcastTask",
        "state:state:streaming.BroadcastTaskState operation:message.properties._t:operation",
    ),
    Kind(
        "querycoord-collection-loadinfo",
        "query.CollectionLoadInfo",
        """state:status:query.LoadStatus type:load_type:query.LoadType fields:load_fields:ids
        collection:collectionID:id replicas:replica_number:count""",
    ),
    Kind(
        "querycoord-partition-loadinfo/1",
        "query.PartitionLoadInfo",
        "state:status:query.LoadStatus collection:collectionID:id partition:partitionID:id",
    ),
    Kind(
        "querycoord-replica/1",
        "query.Replica",
        """id:ID:id collection:collectionID:id resource_group:resource_group:text nodes:nodes:ids
        leaving_nodes:ro_nodes:ids streaming_nodes:rw_sq_nodes:ids""",
    ),
    Kind("queryCoord-ResourceGroup", "query.ResourceGroup", "name:name:text nodes:nodes:ids"),
    Kind(
        "field-index/1",
        "index.FieldIndex",
        """name:index_info.index_name:text id:index_info.indexID:id field:index_info.fieldID:id
        collection:index_info.collectionID:id parameters:index_info.index_params:pairs
        deleted:deleted:flag""",
    ),
    Kind(
        "segment-index/1/2/3",
        "index.SegmentIndex",
        """state:state:common.IndexState rows:num_rows:count bytes:serialize_size:count
        segment:segmentID:id index:indexID:id node:nodeID:id failure:fail_reason:text
        deleted:deleted:flag""",
    ),
]
PREFIXES = ("Database", "Collection", "Partition", "SegmentState", "IndexState")
Drawn = tuple[object, str]  # what Milvus gets, and what we must then say


def short(name: str) -> str:
    """The name of a value without that of its enum."""
    if "_STATE_" in name:
        return name.partition("_STATE_")[2].title().replace("_", "")
    name = name.replace("UnKnownType", "Unknown")
    return min((name.removeprefix(it) for it in PREFIXES), key=len)


def moment(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1000, UTC):%FT%T}.{ms % 1000:03}Z"


class Forms:
    def __init__(self, encoder: Encoder) -> None:
        self.encoder, self.dice = encoder, encoder.dice

    def several(self, form: str) -> list[Drawn]:
        if form == "operation":
            types = self.encoder.enum("messages.MessageType")
            broadcast = range(types["CreateCollection"], types["BeginTxn"])
            return [(str(number), name) for name, number in types.items() if number in broadcast]
        if "." in form:
            return [(name, short(name)) for name in self.encoder.enum(form)]
        if form == "flag":
            return self.dice.sample([(True, "yes"), (False, "")] * DRAWS, 2 * DRAWS)
        return [self.one(form) for _ in range(DRAWS)]

    def one(self, form: str) -> Drawn:
        ids = [self.encoder.id() for _ in range(self.dice.randint(1, 4))]
        texts = [f"名_{it:x}" for it in ids]
        count, ms = self.dice.choice([0, ids[0] % (1 << 31)]), self.dice.randrange(1 << 40, 1 << 41)
        return {
            "id": (ids[0], str(ids[0])),
            "ids": (ids[1:], ", ".join(map(str, ids[1:]))),
            "count": (count, str(count)),
            "text": (texts[0], texts[0]),
            "texts": (texts, ", ".join(texts)),
            "pairs": ([{"key": "dim", "value": texts[0]}], f"dim={texts[0]}"),
            "hybrid": (hybrid(ms), moment(ms)),
            "seconds": (ms // 1000, moment(ms // 1000 * 1000)),
            "nanos": (ms * 1_000_000, moment(ms)),
        }[form]

    def values(self, kind: Kind) -> list[tuple[Value, dict[str, str]]]:
        words = (word.split(":") for word in kind.fields.split())
        columns = [(ours, theirs.split("."), self.several(form)) for ours, theirs, form in words]
        made = []
        for row in range(max(len(drawn) for _, _, drawn in columns)):
            fields, said = Tree(), dict[str, str]()
            for ours, (*path, last), drawn in columns:
                inner = fields
                for name in path:
                    inner = inner.setdefault(name, {})
                inner[last], said[ours] = drawn[row % len(drawn)]
            if "binlogs" in fields:
                fields["binlogs"], said["files"] = [fields["binlogs"]], "1"
            made.append((Value(kind.message, fields), said))
        return made


def check(group: Quorate, encoder: Encoder) -> int:
    """The number of values. A field that we show and that `KINDS` lacks is a difference too."""
    forms, wrong = Forms(encoder), []
    made = {f"{kind.folder}/{encoder.id()}": it for kind in KINDS for it in forms.values(kind)}
    encoder.put(ROOT, {path: value for path, (value, _) in made.items()})
    for path, (value, wanted) in made.items():
        (row,) = json.loads(group.order("keys", "show", f"{ROOT}/{path}", "-o", "json"))
        said = (row.get("decoded") or {}).get("fields", {})
        for name in said | wanted:
            if said.get(name, "") != wanted.get(name):
                wrong.append(f"{value.message}: {name} is {wanted.get(name)}, not {said.get(name)}")
    require(not wrong, f"{len(wrong)} differences: {'; '.join(wrong[:20])}")
    return len(made)
