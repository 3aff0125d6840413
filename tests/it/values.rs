//! Goal: locations, directories, times and durations are read as people have them, and nothing
//! else is taken for one. Method: properties of the parsers, over drawn values and spellings.

use std::path::PathBuf;
use std::time::Duration;

use backup::Location;
use console::Moment;
use jiff::Timestamp;
use jiff::tz::Offset;
use proptest::prelude::*;
use proptest::sample::select;

/// As programs print a time; `O` is the offset with a colon, and `o` without.
const SPELLINGS: [&str; 13] = [
    "%Y-%m-%dT%H:%M:%S{O}",
    "%Y%m%dT%H%M%S{o}",
    "%Y/%m/%d %H:%M:%S.000 {O}",
    "[%Y/%m/%d %H:%M:%S.000 {O}]",
    "%Y-%m-%d %H:%M:%S {o}",
    "%Y-%m-%d %H:%M:%S,000 UTC{O}",
    "%Y-%m-%d %H:%M:%S.000000000 {o} CST m=+0.5",
    "%Y/%-m/%-d %-H:%M:%S GMT{o}",
    "%a, %d %b %Y %H:%M:%S {o}",
    "%a %b %e %H:%M:%S %Y {o}",
    "%A %d %B %Y %I:%M:%S %p {O}",
    "%a %b %d %Y %H:%M:%S GMT{o} (China Standard Time)",
    "%d/%b/%Y:%H:%M:%S {o}",
];

fn written(seconds: i64, quarters: i32, spelling: &str) -> String {
    let offset = Offset::from_seconds(quarters * 900).unwrap();
    let local = offset.to_datetime(Timestamp::from_second(seconds).unwrap());
    let (sign, minutes) = (if quarters < 0 { '-' } else { '+' }, quarters.abs() * 15);
    let zone = format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
    let text = local.strftime(spelling).to_string();
    text.replace("{O}", &zone).replace("{o}", &zone.replace(':', ""))
}

fn bucket() -> impl Strategy<Value = String> {
    let options =
        ["endpoint=http://minio:9000", "region=eu-1", "addressing=virtual", "credentials=instance"];
    let options = proptest::sample::subsequence(options.to_vec(), 0..=4).prop_shuffle();
    ("[sS]3://[a-z][a-z0-9.-]{1,20}[a-z](/[a-zA-Z0-9_é-]{1,8}){0,3}/?", options)
        .prop_map(|(start, options)| format!("{start}?{}", options.join("&")))
}

proptest! {
    #[test]
    fn a_time_is_read_in_every_spelling(
        seconds in 86_400..4_000_000_000_i64,
        quarters in -48..=56,
        spelling in select(&SPELLINGS[..]),
    ) {
        let text = written(seconds, quarters, spelling);
        prop_assert_eq!(text.parse(), Ok(Moment::Time(seconds.unsigned_abs() * 1_000)), "{}", text);
    }

    #[test]
    fn a_time_without_its_zone_or_with_an_unclear_date_is_refused(
        seconds in 86_400..4_000_000_000_i64,
        zoneless in select(&["%F %T", "%FT%T", "%F %R CST", "%a %b %e %T CEST %Y"][..]),
        unclear in select(&["%d/%m/%Y %T UTC", "%m/%d/%y %R Z", "%T UTC", "%F %T +0200 UTC"][..]),
    ) {
        let refused = written(seconds, 0, zoneless).parse::<Moment>();
        prop_assert!(refused.is_err_and(|why| why.contains("add UTC or an offset")));
        prop_assert!(written(seconds, 0, unclear).parse::<Moment>().is_err());
    }

    #[test]
    fn a_time_that_we_print_is_read_again(ms in 1_000_000_000_000..10_000_000_000_000_u64) {
        let epoch = format!("@{}.{:03}", ms / 1_000, ms % 1_000);
        for text in [console::render::time(ms), format!("{ms} ms"), epoch] {
            prop_assert_eq!(text.parse(), Ok(Moment::Time(ms)), "{}", text);
        }
    }

    #[test]
    fn a_duration_is_read_in_every_spelling(d in 0..400_u64, h in 0..99_u64, m in 0..999_u64) {
        let meant = Duration::from_secs(((d * 24 + h) * 60 + m) * 60);
        for text in [
            format!("{d}d{h}h{m}m"),
            format!(" {d} Days, {h} hours and {m} MIN "),
            format!("P{d}DT{h}H{m}M"),
            format!("{}.0s", meant.as_secs()),
            format!("{} milliseconds", meant.as_millis()),
        ] {
            prop_assert_eq!(console::parse::duration(&text), Ok(meant), "{}", text);
            prop_assert_eq!(format!("{text} ago").parse(), Ok(Moment::Ago(meant)));
            let hours = (m % 60 == 0).then_some(meant.as_secs() / 3_600);
            prop_assert_eq!(input::in_unit_of("backup.keep_hours", text.trim()), hours);
        }
    }

    /// Whatever is accepted has a digit, or is one of the few words that mean a moment.
    #[test]
    fn no_text_makes_a_parser_of_times_panic(
        text in "\\PC{0,12}|([0-9]{1,20}|[-+:/., TZP@]|UTC|ms|ns|s|y|é|Jan|ago){0,12}",
    ) {
        let is_read = text.parse::<Moment>().is_ok();
        let has_amount = text.contains(|it: char| it.is_ascii_digit() || "anN".contains(it));
        prop_assert!(!is_read || has_amount);
    }

    #[test]
    fn the_address_of_a_bucket_is_one_and_never_a_directory(text in bucket()) {
        let location = format!(" {text}\n").parse::<Location>().unwrap();
        prop_assert!(matches!(location, Location::Bucket(_)));
        prop_assert_eq!(location.to_string(), text.clone());
        prop_assert!(input::directory(&text).is_err());
        for secret in [text.replacen("//", "//id:hush@", 1), format!("{text}&secret=hush")] {
            prop_assert!(secret.parse::<Location>().is_err_and(|why| !why.contains("hush")));
        }
    }

    #[test]
    fn a_path_is_a_directory(
        text in "(/|\\./|\\.\\./)?[a-zé0-9_][a-z0-9_.-]{2,9}(:30)?(/[a-z0-9@~ -][a-z:]{0,8}){0,3}",
    ) {
        prop_assert_eq!(text.parse(), Ok(Location::Directory(PathBuf::from(&text))));
    }

    #[test]
    fn what_cannot_be_meant_as_a_directory_is_refused_unless_it_begins_with_a_dot(
        start in select(&[
            "s3://", "s3:/", "S3:", "gs://", "https://", "nas:/", "me@nas:", "C:\\", "\\\\nas\\",
            "~/", "~me/", "$HOME/", "/mnt/${DIR}/", "/mnt/$(DIR)/", "\"/mnt/",
        ][..]),
        rest in "[a-z]{1,8}(/[a-z]{1,8}){0,2}",
    ) {
        let text = format!("{start}{rest}");
        prop_assert!(input::directory(&text).is_err());
        prop_assert!(!matches!(text.parse(), Ok(Location::Directory(_))));
        let dotted = format!("./{text}");
        prop_assert!(input::directory(dotted).is_ok());
    }

    #[test]
    fn any_location_that_is_accepted_is_printed_so_that_it_means_the_same(
        text in "\\PC{0,9}|(s3:|/|//|[a-z]|[?&=@#%.: ]|%2[0f]|endpoint=|http://|region=){0,12}",
    ) {
        if let Ok(location) = text.parse::<Location>() {
            prop_assert_eq!(location.to_string().parse(), Ok(location));
        }
    }
}

#[test]
fn the_spellings_that_people_reported_are_read() {
    for text in [
        "2027/01/03 09:31:07.000 +08:00",
        "2027-01-03 03:31:07 +0200",
        "2027-01-03 01:31:07 UTC",
        "2027-01-03 01:31:07 +0000 UTC",
        "Sun Jan  3 01:31:07 UTC 2027",
        "Sun 2027-01-03 01:31:07 utc",
        "2027-01-03T09:31:07 GMT+8",
    ] {
        assert_eq!(text.parse(), Ok(Moment::Time(1_798_939_867_000)), "{text}");
    }
    for text in ["an hour ago", "now-1h", "PT1H", "0.5h 30m"] {
        assert_eq!(text.parse(), Ok(Moment::Ago(Duration::from_secs(3_600))), "{text}");
    }
    assert!(input::duration("18446744073709551615s 1000000000ns").is_none());
}

#[test]
fn every_flag_and_key_for_a_directory_refuses_an_address_and_makes_no_folder() {
    let mut group = tests::members::Group::default();
    group.add(None);
    for line in [
        "serve --member 1 --data-dir",
        "serve --member 1 --data-dir 1 --backup-to",
        "standalone --backup-dir backups --data-dir",
        "standalone --backup-dir backups --data-dir 1 --etcd-wal-dir",
        "member recover --data-dir",
        "etcd import --file etcd --wal-dir",
        "cert init --dir",
        "dev --data-dir",
        "bench query --data-dir",
    ] {
        group.says(&format!("{line} nas:/backups"), 2, "a directory on this machine");
        group.says(&format!("{line} ~/backups"), 2, "only a shell");
    }
    assert!(["nas:", "~"].iter().all(|name| !group.folder.path().join(name).exists()));
}
