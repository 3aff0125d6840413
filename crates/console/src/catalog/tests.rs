//! What a catalogue file may look like, and how a wrong one is refused.

use super::*;

fn judged(text: &str) -> Result<CatalogFile, String> {
    parse(text.as_bytes(), "file").map_err(|failure| failure.reason().unwrap().to_owned())
}

fn with_segment(segment: &str) -> String {
    format!(
        r#"{{"collections":[{{"collection_id":1,"name":"a","partitions":
        [{{"partition_id":1,"name":"p"}}],"channels":["c"],"segments":[{segment}]}}]}}"#
    )
}

#[test]
fn the_sample_is_taken_whole() {
    let path = Path::new("../../tests/data/inputs/catalog.json");
    let file = read(path).unwrap();
    assert_eq!((file.collections.len(), file.segments(), file.channels()), (12, 426, 17));
    let messages = file.messages(&BTreeMap::new());
    assert_eq!(messages.len(), 1, "it is small");
    let sent: usize = messages
        .iter()
        .flatten()
        .map(|change| match &change.change {
            Some(Change::Segments(change)) => change.put.len(),
            _ => 0,
        })
        .sum();
    assert_eq!(sent, 426);
}

#[test]
fn what_is_wrong_is_named_with_its_place_and_what_is_allowed() {
    let good = r#"{"segment_id":1,"partition_id":1,"channel":"c","rows":1,"bytes":1}"#;
    assert!(judged(&with_segment(good)).unwrap().collections[0].segments.is_some());
    let bare = judged(r#"{"collections":[{"collection_id":1,"name":"a"}]}"#).unwrap();
    assert!(bare.collections[0].segments.is_none(), "it must lose nothing by `--prune`");
    for (segment, place) in [
        (format!("{good},{good}"), "segments[1].segment_id = 1"),
        (good.replace(r#""channel":"c","#, ""), "segments[0].channel = none"),
        (good.replace(r#""c""#, r#""d""#), "segments[0].channel = \"d\""),
        (good.replace(r#""bytes":1"#, r#""bytes":-5"#), "segments[0].bytes = -5"),
        (good.replace(r#""bytes":1"#, r#""bytes":1000000000000000"#), "segments[0].bytes = 1"),
        (good.replace(r#""rows":1"#, r#""rows":-1"#), "segments[0].rows = -1"),
        (good.replace(r#""partition_id":1"#, r#""partition_id":7"#), "partition_id = 7"),
        (good.replace(r#""bytes":1"#, r#""bytes":1,"level":"L9""#), "segments[0].level = L9"),
        (good.replace(r#""bytes":1"#, r#""bytes":1,"sise":2"#), "sise"),
    ] {
        let refused = judged(&with_segment(&segment)).unwrap_err();
        assert!(refused.contains(place), "{refused} does not name {place}");
    }
    for misspelt in ["replica_nmber", "segmnts"] {
        let text =
            with_segment(good).replacen("\"name\"", &format!("\"{misspelt}\":1,\"name\""), 1);
        assert!(judged(&text).unwrap_err().contains(misspelt));
    }
    let twice = r#"{"collections":[{"collection_id":1,"name":"a"},
        {"collection_id":1,"name":"b"}]}"#;
    assert!(judged(twice).unwrap_err().contains("collections[1].collection_id = 1"));
    assert!(judged("no json").is_err());
}

#[test]
fn what_coordinators_would_refuse_is_refused_before_anything_is_sent() {
    let named =
        |fields: &str| format!(r#"{{"collections":[{{"collection_id":1,"name":"a",{fields}}}]}}"#);
    let long = |bytes: usize| "x".repeat(bytes);
    let partitions: Vec<String> =
        (1..=4_097).map(|id| format!(r#"{{"partition_id":{id},"name":"p"}}"#)).collect();
    for (fields, place) in [
        (format!(r#""schema":"{}""#, long(65_537)), "collections[0].schema = 65537 bytes"),
        (r#""aliases":["b","a"]"#.to_owned(), "collections[0].aliases[1]"),
        (r#""aliases":[""]"#.to_owned(), "collections[0].aliases[0]"),
        (format!(r#""aliases":["{}"]"#, long(257)), "aliases[0] = 257 bytes"),
        (r#""replica_number":65"#.to_owned(), "collections[0].replica_number = 65"),
        (r#""resource_groups":["rg",""]"#.to_owned(), "resource_groups[1]"),
        (format!(r#""database":"{}""#, long(257)), "database = 257 bytes"),
        (format!(r#""channels":["{}"]"#, long(257)), "channels[0] = 257 bytes"),
        (format!(r#""partitions":[{}]"#, partitions.join(",")), "partitions = 4097 entries"),
    ] {
        let refused = judged(&named(&fields)).unwrap_err();
        assert!(refused.contains(place), "{refused} does not name {place}");
    }
    let database = |fields: &str| format!(r#"{{"databases":[{fields}],"collections":[]}}"#);
    assert!(judged(&database(r#"{"name":"d","replica_number":2}"#)).is_ok());
    for (fields, place) in [
        (r#"{"name":"d"},{"name":"d"}"#, "databases[1].name"),
        (r#"{"name":"d","replica_number":65}"#, "databases[0].replica_number = 65"),
        (r#"{"name":"d","replicas":2}"#, "replicas"),
    ] {
        let refused = judged(&database(fields)).unwrap_err();
        assert!(refused.contains(place), "{refused} does not name {place}");
    }
}

#[test]
fn no_message_is_larger_than_a_coordinator_takes() {
    use client::proto::PutCatalogRequest;
    use prost::Message;
    let schema = "x".repeat(65_000);
    let partitions: Vec<String> = (1..=1_000)
        .map(|id| format!(r#"{{"partition_id":{id},"name":"{id}{}"}}"#, "p".repeat(100)))
        .collect();
    let partitions = partitions.join(",");
    let collections: Vec<String> = (1..=200)
        .map(|id| {
            format!(
                r#"{{"collection_id":{id},"name":"c{id}","schema":"{schema}",
                "partitions":[{partitions}]}}"#
            )
        })
        .collect();
    let text =
        format!(r#"{{"databases":[{{"name":"d"}}],"collections":[{}]}}"#, collections.join(","));
    let messages = judged(&text).unwrap().messages(&BTreeMap::new());
    assert!(matches!(messages[0][0].change, Some(Change::Database(_))), "databases come first");
    assert_eq!(messages.iter().map(Vec::len).sum::<usize>(), 201);
    for changes in messages {
        let bytes = PutCatalogRequest { write: None, changes }.encoded_len();
        assert!(bytes < 4 * 1024 * 1024 - 1_024, "{bytes} bytes");
    }
}

#[test]
fn a_file_is_read_with_the_marks_that_editors_leave() {
    let segment = r#"{"segment_id":1,"partition_id":1,"channel":"c","rows":1,"bytes":1}"#;
    let plain = with_segment(segment);
    let saved = format!("\u{feff}{}\r\n", plain.replace('\n', "\r\n"));
    let read = |text: &str| parse(text.as_bytes(), "file").map(|file| file.segments());
    assert_eq!((read(&saved).unwrap(), read(&plain).unwrap()), (1, 1));
}
