//! Catalogue files: parsed, judged, counted and cut into messages. The input is the file itself.

use std::collections::BTreeMap;
use std::fs;
use std::hint::black_box;
use std::path::Path;

/// Small enough for a mutation to meet each field soon.
const EVERY_FIELD: &str = r#"{"about":[1.5e3,null,{"\u00e9":true}],
"databases":[{"name":"d","replica_number":2,"resource_groups":["g"]},{"name":"e"}],
"collections":[{"collection_id":1,"name":"a","aliases":["b"],"database":"d","schema":"s","dim":8,
"rows":2,"replica_number":1,"resource_groups":["g"],"channels":["c","d"],
"partitions":[{"partition_id":1,"name":"p"},{"partition_id":2,"name":"q"}],"segments":[
{"segment_id":1,"partition_id":1,"channel":"c","rows":1,"bytes":1,"level":"L0","index":"built"},
{"segment_id":2,"partition_id":2,"channel":"d","rows":1,"bytes":1099511627776,"index":"building"}],
"growing":[{"segment_id":3,"partition_id":1,"channel":"c","rows":1}]},
{"collection_id":2,"name":"c"}]}"#;

pub(crate) fn run(input: &[u8], _scratch: &Path) -> bool {
    let Ok(file) = console::catalog::parse(input, "input") else { return false };
    let stale = BTreeMap::from([(1, vec![9])]);
    black_box((file.segments(), file.bytes(), file.channels(), file.messages(&stale)));
    true
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let real = fs::read(crate::repository("tests/data/inputs/catalog.json")).unwrap();
    vec![real, EVERY_FIELD.into(), "\u{feff}{\"collections\":[]}".into()]
}
