//! Goal: a request of very many empty elements is refused before it takes their memory.
//! Method: such a request, whose last byte no decoder would take.

use bytes::Bytes;
use client::Credentials;
use tests::members::Group;

/// `WatchChannelsRequest`, with each channel as its bytes.
#[derive(prost::Message)]
struct Channels(#[prost(bytes = "bytes", repeated, tag = "2")] Vec<Bytes>);

#[test]
fn empty_elements_are_counted_before_they_are_decoded() {
    let group = Group::alone();
    let channel = group.channel(&group.members[0].addresses.client, &Credentials::default());
    let mut channels = Channels(vec![Bytes::new(); 450_000]);
    channels.0.push(Bytes::from_static(b"\xff"));
    let path = "/quorate.v1.ChannelService/WatchChannels".parse().unwrap();
    let refused = group.runtime.block_on(async {
        let mut grpc = tonic::client::Grpc::new(channel);
        grpc.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<Channels, ()>::default();
        grpc.unary(tonic::Request::new(channels), path, codec).await.unwrap_err()
    });
    assert!(refused.message().starts_with("channels = too many elements"), "{refused}");
}
