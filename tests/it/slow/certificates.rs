//! Goal: TLS is turned on, and its certificates are changed, without a failed write; what is wrong
//! with a file is told. Method: real processes under writers that count every error.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use client::proto::{ChannelSpec, WatchChannelsRequest};
use client::{CancellationToken, Credentials, Operator};
use rustix::process::Signal;
use tests::members::{AS_MEMBER, Group, MEMBERS, Workers};
use tests::processes::wait_for;
use tokio::task::JoinHandle;

/// Announces one channel after the other, and fails at the first error.
struct Announcer {
    written: Arc<AtomicU64>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Announcer {
    fn start(group: &Group, name: &str, connect: impl Fn() -> Operator + Send + 'static) -> Self {
        let (written, stop) = (Arc::new(AtomicU64::new(0)), CancellationToken::new());
        let (count, stopped, name) = (Arc::clone(&written), stop.clone(), name.to_owned());
        let task = group.runtime.spawn(async move {
            while !stopped.is_cancelled() {
                let name = format!("{name}-{}", count.load(Ordering::Relaxed));
                let channels = vec![ChannelSpec { name, collection: 1, ..Default::default() }];
                let operator = connect();
                operator
                    .watch_channels(WatchChannelsRequest { write: None, channels })
                    .await
                    .unwrap();
                count.fetch_add(1, Ordering::Relaxed);
            }
        });
        Self { written, stop, task }
    }

    fn with(group: &Group, name: &str, credentials: Credentials) -> Self {
        let operator = group.operator(credentials);
        Self::start(group, name, move || operator.clone())
    }

    fn goes_on(&self) {
        let before = self.written.load(Ordering::Relaxed);
        wait_for("further writes", || {
            assert!(!self.task.is_finished(), "a write failed");
            self.written.load(Ordering::Relaxed) > before + 3
        });
    }

    fn finish(self, group: &Group) -> u64 {
        self.goes_on();
        self.stop.cancel();
        group.runtime.block_on(self.task).unwrap();
        self.written.load(Ordering::Relaxed)
    }
}

fn restart_each(group: &mut Group, writers: &[Announcer], change: impl Fn(&mut Group, u8)) {
    for number in MEMBERS {
        group.member(number).stop();
        change(group, number);
        group.start(&[number]);
        group.agreed();
        writers.iter().for_each(Announcer::goes_on);
    }
}

/// Waits until `health` has so many findings of this reason.
fn wait_for_findings(group: &Group, reason: &str, count: usize) {
    wait_for(&format!("{count} of {reason}"), || {
        let health = tests::processes::json(&group.run("health"));
        let findings = health["findings"].as_array().unwrap();
        findings.iter().filter(|one| one["reason"] == reason).count() == count
    });
}

fn must_have(group: &mut Group, writers: impl IntoIterator<Item = Announcer>, before: u64) {
    let written = before + writers.into_iter().map(|writer| writer.finish(group)).sum::<u64>();
    let listed = group.must("channel list");
    assert_eq!(listed.as_array().unwrap().len(), usize::try_from(written).unwrap());
}

#[test]
fn a_running_group_goes_from_plain_to_tls_and_tokens_without_a_failed_write() {
    let mut group = Group::found(None, |_| {});
    let mut writers = ["a", "b"].map(|name| Announcer::with(&group, name, Credentials::default()));
    group.must("cert init");
    group.renew("");
    restart_each(&mut group, &writers, Group::give_certificate);
    wait_for_findings(&group, "insecure", 3);
    assert!(group.members[0].log().contains("without TLS or a name from=127."));
    let mut written = 0;
    for (writer, name) in writers.iter_mut().zip(["anna", "ben"]) {
        let secured = Announcer::with(&group, name, group.user(name, "operate"));
        written += std::mem::replace(writer, secured).finish(&group);
    }
    group.must("rg create g --actor anna");
    let audit = String::from_utf8(group.run("events --audit").stdout).unwrap();
    assert!(audit.contains("anna (unverified)"), "{audit}");
    restart_each(&mut group, &writers, |group, number| {
        group.member(number).flags.retain(|flag| flag != "--insecure");
    });
    group.says("status", 8, "this port needs TLS");
    group.says("status --ca-file certs/ca.pem", 8, "needs a token");
    group.environment = vec![("QUORATE_CA_FILE", "certs/ca.pem"), ("QUORATE_TOKEN_FILE", "anna")];
    must_have(&mut group, writers, written);
}

#[test]
fn certificates_and_their_authority_are_exchanged_under_load_without_a_failed_request() {
    let mut group = Group::secured(&MEMBERS, |_| {});
    let read = |name| fs::read_to_string(group.file(name)).unwrap();
    let replace = |name, text: String| {
        fs::write(group.file("draft"), text).unwrap();
        fs::rename(group.file("draft"), group.file(name)).unwrap();
    };
    let (credentials, leader) = (group.token("root"), group.must("status")["leader"].clone());
    let leader = &group.members[usize::try_from(leader.as_u64().unwrap()).unwrap() - 1];
    let address = leader.addresses.client.clone();
    let endpoints = address.parse::<client::Endpoints>().unwrap().with_credentials(credentials);
    // A new connection for each write, and one attempt: no retry can hide a failed handshake.
    let anew = move || Operator::connect(&endpoints, Default::default()).pinned(&address).unwrap();
    let writers =
        [Announcer::start(&group, "a", anew), Announcer::with(&group, "b", group.token("root"))];
    let former = group.token("root");
    group.must("cert init --dir next");
    replace("certs/ca.pem", read("certs/ca.pem") + &read("next/ca.pem"));
    group.renew("--valid-for 2d");
    wait_for_findings(&group, "certificate_ends", 3);
    let metrics = group.get(2, "/metrics", &former).1;
    assert!(metrics.contains(r#"{reason="certificate_ends",severity="warning"} 3"#), "{metrics}");

    group.renew("--dir next");
    replace("certs/member.pem", read("next/member.pem"));
    wait_for_findings(&group, "certificate_unusable", 3);
    writers.iter().for_each(Announcer::goes_on);
    replace("certs/member.key", read("next/member.key"));
    wait_for_findings(&group, "certificate_ends", 0);
    replace("certs/ca.pem", read("next/ca.pem"));
    must_have(&mut group, writers, 0);
    // Only a new connection shows that the members trust each other's new certificates.
    restart_each(&mut group, &[], |_, _| {});
}

#[test]
fn a_secured_group_is_mended_and_restored() {
    let mut group = Group::secured(&MEMBERS, |_| {});
    group.member(1).wipe();
    group.start(&[1]);
    group.must("member replace 1");
    group.must("snapshot save backup");
    group.member(3).stop();
    group.says("member recover --data-dir 3 --yes", 4, "runs with TLS");
    group.says(&format!("member recover --data-dir 3 --yes {AS_MEMBER}"), 4, "quorum is not lost");
    MEMBERS.into_iter().for_each(|number| group.member(number).wipe());
    group.start(&MEMBERS);
    group.must(&format!("snapshot restore backup {} {AS_MEMBER}", group.listed(&MEMBERS)));
    assert_eq!(group.must("user whoami")["name"], "root");
    group.wait_in_audit("member-certificate", "CallAllowed Restore");
    for private in ["backup", "1"] {
        let mode = fs::metadata(group.file(private)).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{private} has the hashes of users");
    }
}

#[test]
fn what_is_wrong_with_a_certificate_is_named() {
    let group = Group::secured(&[1], |_| {});
    for made in ["client anna", "init --dir other", "member --dir other --host 127.0.0.1"] {
        group.must(&format!("cert {made}"));
    }
    fs::write(group.file("binary"), [0x30, 0x82, 0xff]).unwrap();
    let serve = "serve --member 9 --data-dir 9 --client-listen 127.0.0.1:0 \
        --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 --tls-ca certs/ca.pem";
    group.says(serve, 2, "tls.cert is not set");
    for (cert, key, cause) in [
        ("none", "certs/member.key", "none: cannot be read"),
        ("binary", "certs/member.key", "convert DER to PEM"),
        ("certs/member.key", "certs/member.pem", "holds no certificate"),
        ("certs/member.pem", "certs/anna.key", "is not the key of certs/member.pem"),
        ("certs/anna.pem", "certs/anna.key", "is not in tls.member_names"),
        ("other/member.pem", "other/member.key", "not issued by a CA"),
        ("certs/member.pem", "certs/member.key", "not valid for name \"127.0.0.1\""),
    ] {
        let serve = format!("{serve} --tls-cert {cert} --tls-key {key}");
        group.says(&serve, 2, cause);
        // A file that is missing here may be there on the machine that the configuration is for.
        group.says(
            &serve.replacen("serve", "config show", 1),
            2 * i32::from(cert != "none"),
            cause,
        );
    }
    let (at, foreign) = (&group.members[0].addresses, group.certificate("other/member"));
    for address in [&at.client, &at.peer, &at.etcd] {
        assert!(group.call(&group.channel(address, &foreign), "/any/call").is_none());
    }
    let told = group.says("user whoami --ca-file other/ca.pem", 5, "not issued by a CA");
    assert!(!String::from_utf8_lossy(&told.stderr).contains("no answer within"), "it is final");
    group.says("status --token-file certs/anna.key", 2, "holds no token");
    let foreign = "user whoami --cert-file other/member.pem --key-file other/member.key";
    group.says(foreign, 8, "refuses our certificate, which is not from a CA that it trusts");
    group.says("user add cli --role read", 2, "uses this name itself");
    for (flags, file) in [
        ("status --token-file", "root"),
        ("status --cert-file certs/anna.pem --key-file", "certs/anna.key"),
        ("config show --tls-key", "certs/anna.key"),
    ] {
        let secret = fs::read_to_string(group.file(file)).unwrap();
        let (words, flag) = flags.rsplit_once(' ').unwrap();
        let flag = format!("{flag}={secret}");
        let said = group.ask(&words.split(' ').chain([&*flag]).collect::<Vec<_>>()).stderr;
        assert!(String::from_utf8_lossy(&said).contains("(not shown)"), "{flags}");
    }
    group.reconfigure("tls.require_client_cert = true");
    group.says("status", 8, "tls.require_client_cert");
    let both = group.must("user whoami --cert-file certs/anna.pem --key-file certs/anna.key");
    assert_eq!(both["name"], "root");
}

#[test]
fn the_authority_issues_nothing_useless_and_overwrites_nobody_else() {
    let mut group = Group::default();
    group.add(None);
    group.must("cert init --valid-for 1d");
    group.says("cert init", 4, "already holds a CA");
    group.says("cert client quorate-member", 2, "is for members");
    group.says("cert member --host 0.0.0.0", 2, "the address that others call");
    group.says("cert member --host a --name first", 0, "the CA expires sooner");
    group.must("cert client anna");
    let key = fs::read(group.file("certs/anna.key")).unwrap();
    group.says("cert member --host a --name anna", 4, "is the certificate of \"anna\"");
    group.says("cert client first", 4, "is the certificate of \"quorate-member\"");
    assert_eq!(fs::read(group.file("certs/anna.key")).unwrap(), key);
    assert_eq!(group.must("cert client anna")["replaced"], true);
}

#[test]
fn the_certificate_of_a_node_means_nothing_to_the_group() {
    let mut group = Group::secured(&[1], |_| {});
    group.says("cert node --host a,Quorate-Member", 2, "is for members");
    let host = group.members[0].addresses.client.split(':').next().unwrap().to_owned();
    group.must(&format!("cert node --host {host}"));
    group.must("user add node --role administer --certificate");
    group.says("user add worker:node --role read --certificate", 2, "uses this name itself");
    let as_node = "--cert-file certs/node.pem --key-file certs/node.key";
    assert_eq!(group.must(&format!("user whoami {as_node}"))["name"], "root");
    group.environment.retain(|(name, _)| *name != "QUORATE_TOKEN_FILE");
    for line in ["user add eve --role administer", "status", "user whoami"] {
        group.says(&format!("{line} {as_node}"), 8, "");
    }
    let serve = "serve --member 9 --data-dir 9 --tls-ca certs/ca.pem --tls-cert certs/node.pem \
        --tls-key certs/node.key";
    group.says(serve, 2, "is not in tls.member_names");
}

#[test]
fn a_certificate_that_has_ended_is_named_on_both_sides_and_replaced_without_a_restart() {
    let group = Group::secured(&[1], |_| {});
    let member = &group.members[0];
    group.renew("--valid-for 8s");
    member.signal(Signal::HUP);
    for line in ["its CA expires soon", "its CA has expired"] {
        wait_for(line, || member.log().contains(line));
    }
    group.says("user whoami", 5, "its certificate expired at");
    group.renew("");
    wait_for("the new certificate", || group.run("user whoami").status.success());
}

#[test]
fn a_caller_whose_certificate_ends_soon_is_a_warning_while_it_is_connected() {
    let group = Group::secured(&MEMBERS, |_| {});
    let connect = |name: &str, valid_for: &str, member: usize| {
        group.must(&format!("cert client {name} --valid-for {valid_for}"));
        group.must(&format!("user add {name} --role read --certificate"));
        let shown = group.certificate(&format!("certs/{name}"));
        let channel = group.channel(&group.members[member].addresses.client, &shown);
        group.call(&channel, "/quorate.v1.AdminService/GetVersion").unwrap();
        channel
    };
    let (soon, _late) = (connect("soon", "2d", 2), connect("late", "30d", 1));
    wait_for_findings(&group, "certificate_ends", 1);
    assert!(group.must("health").to_string().contains("soon\\\" is connected"));
    drop(soon);
    wait_for_findings(&group, "certificate_ends", 0);
}

#[test]
fn a_wrong_port_is_named_and_a_refused_worker_is_not_sent_elsewhere() {
    let mut group = Group::secured(&[1], |_| {});
    let at = group.members[0].addresses.clone();
    for (address, hint) in [(at.peer, "is it the port for clients?"), (at.http, "but not gRPC")] {
        let said = group.run(&format!("node list --coordinators {address} --timeout 1s")).stderr;
        let said = String::from_utf8_lossy(&said);
        assert!(said.contains(hint) && !said.contains("docs.rs"), "{said}");
    }
    group.user("reader", "read");
    group.environment.push(("QUORATE_TOKEN_FILE", "reader"));
    let workers = Workers::start(&group, &["data"]);
    wait_for("the reason", || workers.count("needs the role worker") > 0);
    assert_eq!(workers.count("QUORATE_COORDINATORS"), 0);
}

#[test]
fn addresses_are_understood_with_blanks_and_as_urls() {
    let mut group = Group::secured(&[1], |_| {});
    let at = group.coordinators();
    for list in [format!(" {at}, {at} "), format!("http://{at}/"), format!("HTTPS://{at}")] {
        assert!(group.ask(&["user", "whoami", "--coordinators", &list]).status.success(), "{list}");
    }
    group.environment.clear();
    group.says(&format!("status --coordinators https://{at}"), 2, "needs --ca-file");
}

#[test]
fn sighup_ends_no_service_and_reads_the_configuration_again() {
    let mut group = Group::secured(&[1, 2], |member| {
        member.launcher.extend((member.number == 2).then(|| "nohup".into()));
    });
    let workers = Workers::start(&group, &["data"]);
    wait_for("the worker", || workers.count("registered") == 1);
    workers.signal(Signal::HUP);
    group.reconfigure("raft.heartbeat_ms = 90\nauth.public_paths = 'none'");
    group.reconfigure("auth.public_paths = '/nothing'");
    let log = group.member(1).log();
    assert!(log.contains("needs a restart") && log.contains("stays as it was"), "{log}");
    let codes = [1, 2].map(|number| group.get(number, "/livez", &group.anonymous()).0);
    assert_eq!(codes, [401, 200]);
    group.reconfigure("auth.public_paths = 'none'");
    group.member(2).signal(Signal::HUP);
    wait_for("a reload under nohup", || group.get(2, "/livez", &group.anonymous()).0 == 401);
    group.must("channel add --collection 1 c");
    wait_for("the worker to go on", || group.must("channel list")[0]["phase"] == "watched");
}
