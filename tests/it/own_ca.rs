//! Goal: certificates of another CA than ours work, or the reason is named.
//! Method: one secured member, and files made here.

use std::fs;

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType, date_time_ymd,
};
use tests::members::Group;

const SERVE: &str = "serve --member 9 --data-dir 9 --client-listen 127.0.0.1:0 \
    --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 --tls-ca certs/ca.pem \
    --tls-cert odd.pem --tls-key odd.key";

fn read(group: &Group, name: &str) -> String {
    fs::read_to_string(group.file(name)).unwrap()
}

/// Writes NAME.pem for a member, unless `change` says otherwise. NAME.key is made if it is missing.
fn issue(group: &Group, name: &str, by: &str, change: impl FnOnce(&mut CertificateParams)) {
    let key_file = group.file(&format!("{name}.key"));
    if !key_file.exists() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        fs::write(key_file, key.serialize_pem()).unwrap();
    }
    let key = |name| KeyPair::from_pem(&read(group, &format!("{name}.key"))).unwrap();
    let host = group.members[0].addresses.client.split(':').next().unwrap();
    let mut params = CertificateParams::new([host.into(), "127.0.0.1".into()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "quorate-member");
    change(&mut params);
    let made = if name == by {
        params.self_signed(&key(name))
    } else {
        let issuer = Issuer::from_ca_cert_pem(&read(group, &format!("{by}.pem")), key(by));
        params.signed_by(&key(name), &issuer.unwrap())
    };
    fs::write(group.file(&format!("{name}.pem")), made.unwrap().pem()).unwrap();
}

/// Changes the last byte of an object identifier: the library makes only what it supports.
fn relabel(group: &Group, file: &str, oid: &[u8], last: u8) {
    let text = read(group, file);
    let (marks, body): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with('-'));
    let mut der = BASE64_STANDARD.decode(body.concat()).unwrap();
    while let Some(at) = der.windows(oid.len()).position(|found| found == oid) {
        der[at + oid.len() - 1] = last;
    }
    fs::write(group.file(file), [marks[0], &BASE64_STANDARD.encode(der), marks[1]].join("\n"))
        .unwrap();
}

fn unstarted() -> Group {
    let mut group = Group::default();
    group.add(None);
    group.must("cert init");
    group
}

#[test]
fn the_chain_in_use_decides_when_a_certificate_expires() {
    let group = Group::secured(&[1], |_| {});
    let ca = |name: &str, by, year| {
        issue(&group, name, by, |params| {
            params.distinguished_name.push(DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.not_after = date_time_ymd(year, 1, 1);
        });
        read(&group, &format!("{name}.pem"))
    };
    let [expired, root, renewed] = [2001, 2200, 2400].map(|year| ca("top", "top", year));
    let [stale, middle] = [2002, 2300].map(|year| ca("middle", "top", year));
    let other = ca("other", "other", 2500);
    issue(&group, "certs/member", "middle", |_| {});
    let leaf = read(&group, "certs/member.pem");
    let (mut found, mut expected) = (Vec::new(), Vec::new());
    for (trusted, chain, year) in [
        ([&*root, &other], [&*middle, ""], 2200),
        ([&expired, &other], [&middle, ""], 2001),
        ([&expired, &renewed], [&middle, ""], 2300),
        ([&root, ""], [&stale, &middle], 2200),
    ] {
        fs::write(group.file("certs/ca.pem"), trusted.concat()).unwrap();
        fs::write(group.file("certs/member.pem"), leaf.clone() + &chain.concat()).unwrap();
        group.reconfigure("");
        let page = group.get(1, "/metrics", &group.token("root")).1;
        let metric = "quorate_tls_certificate_expiry_seconds ";
        let value = page.lines().find_map(|line| line.strip_prefix(metric)).unwrap();
        found.push(value.trim_end_matches(".0").parse::<i64>().unwrap());
        expected.push(date_time_ymd(year, 1, 1).unix_timestamp());
    }
    assert_eq!(found, expected);
}

#[test]
fn a_start_that_time_may_fix_exits_with_a_code_that_the_sample_unit_restarts() {
    let group = unstarted();
    issue(&group, "odd", "certs/ca", |params| params.not_before = date_time_ymd(2200, 1, 1));
    group.says(SERVE, 5, "is not valid before 2200");
    issue(&group, "odd", "certs/ca", |params| params.not_after = date_time_ymd(2001, 1, 1));
    group.says(SERVE, 5, "expired at 2001");
    let unit = include_str!("../../deploy/systemd/quorate.service");
    assert!(unit.contains("\nRestartPreventExitStatus=2 7\n"));
}

#[test]
fn an_address_given_as_a_dns_name_is_named() {
    let group = unstarted();
    let address = SanType::DnsName("127.0.0.1".try_into().unwrap());
    issue(&group, "odd", "certs/ca", |params| params.subject_alt_names = vec![address]);
    group.says(SERVE, 2, "it must be an IP entry");
}

#[test]
fn an_unsupported_hash_or_curve_is_named() {
    const ECDSA_SHA256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2];
    const P384: &[u8] = &[0x2b, 0x81, 4, 0, 0x22];
    let group = unstarted();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
    fs::write(group.file("odd.key"), key.serialize_pem()).unwrap();
    issue(&group, "odd", "certs/ca", |_| {});
    relabel(&group, "odd.pem", ECDSA_SHA256, 4);
    assert!(group.says(SERVE, 2, "signed with ecdsa-with-SHA512").stderr.len() < 200);
    relabel(&group, "odd.pem", P384, 0x23);
    relabel(&group, "odd.key", P384, 0x23);
    group.says(SERVE, 2, "its certificate is for secp521r1");
}

#[test]
fn any_printable_common_name_can_be_a_user() {
    let group = Group::secured(&[1], |_| {});
    let code = |words: &[&str]| group.ask(words).status.code().unwrap();
    let add = |name| code(&["user", "add", name, "--role=read", "--certificate"]);
    for name in ["etcd client", "system:reader", "Jürgen"] {
        issue(&group, "odd", "certs/ca", |it| it.distinguished_name.push(DnType::CommonName, name));
        assert_eq!(add(name), 0, "{name}");
        let caller = group.runtime.block_on(group.operator(group.certificate("odd")).get_caller());
        assert_eq!(caller.unwrap().name, name);
        assert_eq!(code(&["user", "update", name, "--new-token"]), 2);
        assert_eq!(code(&["user", "remove", name]), 0);
    }
    assert_eq!(add("worker:w"), 2, "the audit would leave out what it does");
}

#[test]
fn a_certificate_without_a_common_name_is_told_so() {
    let mut group = Group::secured(&[1], |_| {});
    issue(&group, "odd", "certs/ca", |params| params.distinguished_name = Default::default());
    let whoami = "user whoami --cert-file odd.pem --key-file odd.key";
    assert_eq!(group.must(whoami)["name"], "root");
    group.environment.retain(|(name, _)| *name != "QUORATE_TOKEN_FILE");
    group.says(whoami, 8, "the certificate names nobody");
}

#[test]
fn a_failed_handshake_is_in_the_audit_with_its_cause() {
    let group = Group::secured(&[1], |_| {});
    issue(&group, "odd", "certs/ca", |params| params.not_after = date_time_ymd(2001, 1, 1));
    let channel = crate::logins::etcd(&group, &group.certificate("odd"));
    assert!(group.call(&channel, "/etcdserverpb.KV/Range").is_none());
    group.wait_in_audit("anonymous", "its certificate expired at 2001");
}
