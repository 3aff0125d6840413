//! Goal: a caller with good credentials gets in and stays in, whatever others do.
//! Method: one secured member, called as etcd clients call it.

use std::time::{Duration, Instant};

use client::proto::admin_service_client::AdminServiceClient;
use client::proto::{PutUserRequest, put_user_request::Credential};
use client::{AuthorizedChannel, Credentials};
use futures::future::join_all;
use proto::etcdserverpb::auth_client::AuthClient;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::{self as pb, AuthenticateRequest};
use tests::members::Group;
use tonic::{Code, Request};

pub(crate) fn etcd(group: &Group, credentials: &Credentials) -> AuthorizedChannel {
    group.channel(&group.members[0].addresses.etcd, credentials)
}

/// A group with the user `app`, and an anonymous channel to it.
fn with_password() -> (Group, AuthorizedChannel) {
    let group = Group::secured(&[1], |_| {});
    std::fs::write(group.file("password"), "secret\n").unwrap();
    group.must("user add app --role worker --password-file password");
    let channel = etcd(&group, &group.anonymous());
    (group, channel)
}

async fn log_in(channel: &AuthorizedChannel, name: &str, password: &str) -> Result<String, Code> {
    let request = AuthenticateRequest { name: name.into(), password: password.into() };
    let answer = AuthClient::new(channel.clone()).authenticate(request).await;
    answer.map(|answer| answer.into_inner().token).map_err(|status| status.code())
}

#[test]
fn a_crowd_with_the_right_password_gets_in_behind_one_with_an_outdated_password() {
    let (group, channel) = with_password();
    let crowd = |password| join_all((0..200).map(|_| log_in(&channel, "app", password)));
    let both = futures::future::join(crowd("outdated"), crowd("secret"));
    let (outdated, right) = group.runtime.block_on(both);
    assert_eq!(right.iter().filter(|answer| answer.is_ok()).count(), 200);
    assert!(outdated.iter().all(Result::is_err));
}

#[test]
fn guesses_are_slow_whether_the_user_exists_or_not() {
    let (group, channel) = with_password();
    for name in ["nobody", "root", "app"] {
        let began = Instant::now();
        group.runtime.block_on(join_all(["a", "b"].map(|guess| log_in(&channel, name, guess))));
        assert!(began.elapsed() >= Duration::from_secs(1), "{name}: {:?}", began.elapsed());
    }
}

#[test]
fn only_another_password_revokes_the_token() {
    let (group, channel) = with_password();
    let token = |password| group.runtime.block_on(log_in(&channel, "app", password));
    let before = token("secret").unwrap();
    group.must("user update app --password-file password");
    assert_eq!(token("secret").unwrap(), before);
    token("next").unwrap_err();
    std::fs::write(group.file("password"), "next").unwrap();
    group.says("user update app --password-file password", 0, "this password is weak");
    assert_ne!(token("next").unwrap(), before);
    token("secret").unwrap_err();
}

#[test]
fn a_secret_is_taken_as_its_file_has_it() {
    let (group, channel) = with_password();
    for (name, file) in [("app", "password"), ("root", "root")] {
        let secret = std::fs::read_to_string(group.file(file)).unwrap();
        group.runtime.block_on(log_in(&channel, name, &secret)).unwrap();
    }
    let credential = Some(Credential::Password(" padded ".into()));
    let request = PutUserRequest { name: "app".into(), credential, ..Default::default() };
    group.runtime.block_on(group.members[0].operator.put_user(request)).unwrap();
    group.runtime.block_on(log_in(&channel, "app", " padded ")).unwrap();
}

#[test]
fn a_foreign_header_voids_no_credential() {
    let group = Group::secured(&[1], |_| {});
    for line in
        ["cert client anna", "cert client shared", "user add anna --role read --certificate"]
    {
        group.must(line);
    }
    let good = std::fs::read_to_string(group.file("root")).unwrap();
    let (good, wrong) = (good.trim(), client::new_token("root").unwrap());
    let foreign = ("authorization", "YW5uYTphbm5h");
    let invalid = Some("etcdserver: invalid auth token");
    for (certificate, headers, refusal) in [
        ("shared", vec![foreign, ("token", good)], None),
        ("shared", vec![foreign, ("authorization", good)], None),
        ("shared", vec![("authorization", &wrong), ("token", good)], None),
        ("anna", vec![foreign], None),
        ("anna", vec![foreign, ("token", &wrong)], invalid),
        ("shared", vec![("token", "of-etcd.12")], invalid),
    ] {
        let mut read = Request::new(pb::RangeRequest { key: "a".into(), ..Default::default() });
        for (name, value) in &headers {
            read.metadata_mut().append(*name, value.parse().unwrap());
        }
        let channel = etcd(&group, &group.certificate(&format!("certs/{certificate}")));
        let answer = group.runtime.block_on(KvClient::new(channel).range(read));
        assert_eq!(answer.as_ref().err().map(tonic::Status::message), refusal, "{headers:?}");
    }
}

#[test]
fn leases_and_sessions_are_renewed_while_their_caller_is_over_its_bytes() {
    let group = Group::secured(&[1], |_| {});
    let app = group.user("app", "worker");
    let channel = etcd(&group, &app);
    let mut native = AdminServiceClient::new(group.channel(&group.coordinators(), &app));
    group.reconfigure("limits.bytes_per_second = 2000");
    group.runtime.block_on(async {
        let (mut leases, mut keys) = (LeaseClient::new(channel.clone()), KvClient::new(channel));
        leases.lease_grant(pb::LeaseGrantRequest { id: 7, ttl: 600 }).await.unwrap();
        let put = pb::PutRequest {
            key: "a".into(),
            value: vec![0; 1 << 20].into(),
            ..Default::default()
        };
        keys.put(put).await.unwrap();
        let refused = native.get_version(client::proto::GetVersionRequest::default()).await;
        assert_eq!(refused.unwrap_err().code(), Code::ResourceExhausted);
        let renewals = tokio_stream::iter([pb::LeaseKeepAliveRequest { id: 7 }]);
        let mut renewed = leases.lease_keep_alive(renewals).await.unwrap().into_inner();
        assert_eq!(renewed.message().await.unwrap().unwrap().ttl, 600);
        let end = tokio::time::timeout(Duration::from_secs(60), renewed.message()).await;
        assert_eq!(end.expect("the stream is not paused").unwrap(), None);
    });
    group.register(&app, "w", "host:1").unwrap();
}
