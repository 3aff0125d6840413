//! Layering, spelling and validation of the configuration.

use std::io::Write;

use super::{Backend, Config, ConfigError, KEYS, Layers};

fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().expect("accepted");
    file.write_all(text.as_bytes()).expect("accepted");
    file
}

fn error_of(text: &str) -> String {
    let file = file(text);
    let mut layers = Layers::default();
    let error = match layers.file(file.path()) {
        Err(error) => error,
        Ok(()) => Config::from_layers(&layers).expect_err("refused"),
    };
    let message = error.to_string();
    assert!(!message.contains('\n'), "{message}");
    message.replace(&file.path().display().to_string(), "FILE")
}

const LEAST: &str = "member = 1\ndata_dir = \"data\"\n";

#[test]
fn the_later_layer_wins_and_is_named() {
    let file = file("member = 1\ndata_dir = \"a\"\n[raft]\nheartbeat_ms = 50\n");
    let mut layers = Layers::default();
    layers.file(file.path()).expect("accepted");
    let variables = [
        ("QUORATE_RAFT__HEARTBEAT_MS", "60"),
        ("QUORATE_MEMBER", "2"),
        ("QUORATE_COORDINATORS", "passed over"),
        ("HOME", "passed over"),
    ];
    layers
        .environment(variables.map(|(name, value)| (name.to_owned(), value.to_owned())))
        .expect("accepted");
    layers.flag("member", "--member", "3".to_owned()).expect("accepted");
    let config = Config::from_layers(&layers).expect("accepted");
    assert_eq!((config.member, config.raft.heartbeat_ms), (3, 60));
    assert_eq!(config.raft.backend, Backend::Journal);
    let origin = |name: &str| {
        let settings = layers.settings();
        settings
            .iter()
            .find(|setting| setting.key.name == name)
            .expect("accepted")
            .origin
            .to_string()
    };
    assert_eq!(origin("member"), "flag --member");
    assert_eq!(origin("raft.heartbeat_ms"), "environment QUORATE_RAFT__HEARTBEAT_MS");
    assert!(origin("data_dir").starts_with("file "));
    assert_eq!(origin("log.format"), "default");
}

#[test]
fn a_misspelt_key_is_refused_with_the_right_one() {
    let message = error_of("membr = 1\n");
    assert_eq!(message, "configuration file FILE: unknown key `membr`; did you mean `member`?");
    let message = error_of("[raft]\nhartbeat_ms = 1\n");
    assert!(message.ends_with("did you mean `raft.heartbeat_ms`?"), "{message}");
    let message = error_of("heartbeat_ms = 1\n");
    assert!(message.ends_with("did you mean `raft.heartbeat_ms`?"), "{message}");
    let message = error_of("zzz = 1\n");
    assert!(message.contains("`quorate config show` lists all"), "{message}");
}

#[test]
fn a_wrong_value_names_place_key_value_and_what_is_allowed() {
    let message = error_of("member = 0\n");
    assert_eq!(
        message,
        "configuration file FILE: member = 0: must be a whole number from 1 to 4294967295"
    );
    let message = error_of("client_listen = \"nonsense\"\n");
    assert!(message.contains("client_listen = nonsense: must be an IP address"), "{message}");
    for text in [
        "member = -1\n",
        "member = \"one\"\n",
        "member = 1.5\n",
        "insecure = 1\n",
        "data_dir = \"\"\n",
        "advertise_peer = \"host\"\n",
        "advertise_peer = \"host:0\"\n",
        "log.format = \"yaml\"\n",
        "log.filter = \"==\"\n",
        "raft.backend = \"rocks\"\n",
        "raft.heartbeat_ms = [1]\n",
    ] {
        assert!(error_of(text).contains(": must be "), "{text}");
    }
}

#[test]
fn values_that_do_not_fit_together_are_refused() {
    let with = |text: &str| error_of(&format!("{LEAST}{text}"));
    assert!(with("client_listen = \"0.0.0.0:1\"\n").contains("insecure = true"));
    let message = with("insecure = true\npeer_listen = \"0.0.0.0:1\"\n");
    assert!(message.contains("together with advertise_peer"), "{message}");
    let message = with("http_listen = \"127.0.0.1:7420\"\n");
    assert!(message.contains("other than that of client_listen"), "{message}");
    assert!(with("raft.heartbeat_ms = 300\n").contains("twice raft.heartbeat_ms, here 600"));
    assert!(with("raft.election_max_ms = 400\n").contains("more than raft.election_min_ms"));
}

#[test]
fn what_is_missing_or_not_toml_is_named() {
    let message = error_of("data_dir = \"x\"\n");
    assert!(message.starts_with("member is not set: give a whole number"), "{message}");
    assert!(message.ends_with("as QUORATE_MEMBER, or as --member"), "{message}");
    assert!(error_of("member = 1\n\nmember =\n").contains("FILE, line 3: not valid TOML"));
    let mut layers = Layers::default();
    let message = layers.file("no/such/file.toml".as_ref()).expect_err("refused").to_string();
    assert!(message.starts_with("configuration file no/such/file.toml: cannot be read"));
}

#[test]
fn every_default_is_allowed_and_the_sample_is_valid() {
    for key in KEYS {
        assert!(key.default.is_empty() || key.accepts(key.default), "{}", key.name);
    }
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/systemd/quorate.toml");
    let mut layers = Layers::default();
    layers.file(sample.as_ref()).expect("accepted");
    Config::from_layers(&layers).expect("accepted");
}

#[test]
fn the_place_of_a_query_coordinator_needs_the_keys_that_lead_to_it() {
    let message = error_of(&format!("{LEAST}[milvus]\nlisten = \"127.0.0.1:1\"\n"));
    assert!(message.contains("milvus.listen") && message.contains("etcd_listen"), "{message}");
}

#[test]
fn with_tls_clients_of_etcd_are_told_a_host_of_the_certificate() {
    const TLS: &str = "tls = { ca = 'a', cert = 'b', key = 'c' }\n";
    for (more, told) in [
        (String::new(), "127.0.0.1:9"),
        (TLS.to_owned(), "one.internal:9"),
        (format!("{TLS}advertise_etcd = 'other:8'"), "other:8"),
    ] {
        let text = format!("{LEAST}advertise_client = 'one.internal:7420'\n{more}");
        let (file, mut layers) = (file(&text), Layers::default());
        layers.file(file.path()).expect("accepted");
        let config = Config::from_layers(&layers).expect("accepted");
        assert_eq!(config.told_etcd(([127, 0, 0, 1], 9).into()), told);
    }
}

#[test]
fn the_root_of_milvus_is_the_same_with_and_without_a_slash() {
    for written in ["by-dev/meta", "by-dev/meta/", "by-dev/meta//"] {
        let file = file(&format!("{LEAST}[milvus]\nroot = \"{written}\"\n"));
        let mut layers = Layers::default();
        layers.file(file.path()).expect("accepted");
        assert_eq!(Config::from_layers(&layers).expect("accepted").milvus.root, "by-dev/meta");
    }
}

#[test]
fn timers_that_a_member_would_refuse_are_refused_with_the_configuration() {
    let with = |least: u64| {
        format!(
            "{LEAST}[raft]\nheartbeat_ms = 100\nelection_min_ms = {least}\nelection_max_ms = 900\n"
        )
    };
    assert!(error_of(&with(200)).contains("more than twice"), "{}", error_of(&with(200)));
    let file = file(&with(201));
    let mut layers = Layers::default();
    layers.file(file.path()).expect("accepted");
    Config::from_layers(&layers).expect("accepted");
}

fn with_variable(name: &str, value: &str) -> Result<Layers, ConfigError> {
    let mut layers = Layers::default();
    layers.file(file(LEAST).path())?;
    layers.environment([(name.to_owned(), value.to_owned())])?;
    Ok(layers)
}

#[test]
fn the_variables_of_kubernetes_services_are_passed_over_in_silence() {
    for service in ["", "_CLIENT", "_PEER", "_ETCD", "_HTTP", "_MILVUS", "_MEMBER", "_1"] {
        for link in ["PORT", "SERVICE_HOST", "SERVICE_PORT", "PORT_7420_TCP_ADDR"] {
            let layers = with_variable(&format!("QUORATE{service}_{link}"), "x").expect("accepted");
            assert_eq!(layers.warnings().next(), None);
        }
    }
    for name in ["QUORATE_", "QUORATE_ß", "QUORATE_ACTOR", "QUORATE_CONFIG"] {
        assert_eq!(with_variable(name, "x").expect("accepted").warnings().next(), None);
    }
}

#[test]
fn a_variable_that_is_nearly_ours_is_passed_over_with_a_warning() {
    for (name, meant) in [
        ("QUORATE_DATA_DIRR", "QUORATE_DATA_DIR"),
        ("QUORATE_RAFT_HEARTBEAT_MS", "QUORATE_RAFT__HEARTBEAT_MS"),
        ("QUORATE_HEARTBEAT_MS", "QUORATE_RAFT__HEARTBEAT_MS"),
        ("QUORATE_CONFGI", "QUORATE_CONFIG"),
        ("quorate_member", "QUORATE_MEMBER"),
    ] {
        let warnings: Vec<_> = with_variable(name, "x").expect("accepted").warnings().collect();
        let expected =
            format!("environment variable {name} is unknown and ignored; did you mean `{meant}`?");
        assert_eq!(warnings, [expected]);
    }
}

#[test]
fn a_path_keeps_its_blanks_only_where_it_exists_with_them() {
    let folder = tempfile::tempdir().expect("accepted");
    let given = folder.path().join("data ");
    let read = || {
        let layers = with_variable("QUORATE_DATA_DIR", &given.to_string_lossy());
        Config::from_layers(&layers.expect("accepted")).expect("accepted").data_dir
    };
    assert_eq!(read(), folder.path().join("data"));
    std::fs::create_dir(&given).expect("accepted");
    assert_eq!(read(), given);
}

#[test]
fn an_empty_variable_is_unset() {
    let config = |name: &str| {
        Config::from_layers(&with_variable(name, "").expect("accepted")).expect("accepted")
    };
    for key in KEYS {
        assert_eq!(config(&key.env()), config("OTHER"));
    }
}

#[test]
fn a_value_in_literal_quotes_is_refused_with_the_reason() {
    for key in KEYS {
        for value in ["\"/volume/data\"", "'1'", "\"\""] {
            let message = with_variable(&key.env(), value).expect_err("refused").to_string();
            assert!(message.contains(&key.env()) && message.contains("quotes"), "{message}");
            let flag = Layers::default().flag(key.name, &key.flag(), value.to_owned());
            assert!(flag.expect_err("refused").to_string().contains("quotes"));
        }
    }
    // Half a pair of quotes cannot be meant as a directory either.
    with_variable("QUORATE_DATA_DIR", "\"/volume").expect_err("refused");
    for value in ["/volume/anna's", "./\"data\""] {
        with_variable("QUORATE_DATA_DIR", value).expect("accepted");
    }
}
