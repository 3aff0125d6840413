//! What the generator was told to do. Not a unit test, for which all of it would be compiled again.

use prost::Message;

use proto::v1::{WriteOptions, WriteReceipt};

#[test]
fn bytes_fields_are_reference_counted() {
    let options = WriteOptions { request_id: vec![7; 16].into(), ..WriteOptions::default() };
    let encoded: bytes::Bytes = options.encode_to_vec().into();
    let decoded = WriteOptions::decode(encoded).expect("just encoded");
    assert_eq!(decoded, options);
    let _: &bytes::Bytes = &decoded.request_id;
}

#[test]
fn descriptor_set_names_every_service() {
    for service in ["NodeService", "ChannelService", "EventService", "AdminService"] {
        let needle = service.as_bytes();
        let found = proto::FILE_DESCRIPTOR_SET.windows(needle.len()).any(|part| part == needle);
        assert!(found, "{service} is missing; run `cargo xtask codegen`");
    }
    assert_eq!(WriteReceipt::default().encoded_len(), 0);
}
