//! Each way in which stores differ from MinIO, alone: the backup works unasked, or the error names
//! what to change.

use std::io::Read;
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use super::bucket::{Bucket, Mood};
use super::group::{Cluster, HOUR_MS, POLICY, pass};
use super::s3::{ADDRESS, KEYS, Paging, Quirks};
use crate::fuzz::Hashed;
use crate::object::Point;
use crate::snapshot::Measured;
use crate::{
    Catalog, Content, EARLIER_MISSING, Error, Location, Policy, Reader, Repository, Timeline,
    Until, split_remedy,
};

async fn written(quirks: Quirks, count: u64) -> (Arc<Bucket>, Cluster) {
    let bucket = Bucket::behind_s3(0, quirks);
    let cluster = Cluster::new("a", &bucket, POLICY);
    cluster.write(count, 1_000).await;
    (bucket, cluster)
}

async fn restored(bucket: &Arc<Bucket>) -> Result<Hashed, Error> {
    let restored = bucket.restore_remotely(None, Until::End).await?;
    assert_eq!(restored.entries_lost, 0, "{:?}", restored.damage);
    Ok(restored.state)
}

fn remedy(error: &impl ToString) -> String {
    split_remedy(&error.to_string()).1.unwrap_or_default().to_owned()
}

/// Text that does not compress below half.
fn noise(bytes: u64) -> String {
    (0..bytes / 16).map(|it| format!("{:016x}", xxh3_64(&it.to_le_bytes()))).collect()
}

#[tokio::test(start_paused = true)]
async fn a_store_gets_the_requests_that_its_refusals_ask_for() {
    let codes = ["SecondLevelDomainForbidden", "PathStyleDomainForbidden"];
    let hosts = codes.map(|code| Quirks { virtual_host: Some(code), ..Quirks::default() });
    let deletes =
        [400, 404, 501].map(|it| Quirks { no_batch_delete: Some(it), ..Quirks::default() });
    let all_at_once = Quirks {
        region: Some("eu-1"),
        virtual_host: Some(codes[0]),
        needs_checksum: true,
        no_batch_delete: Some(405),
        ..Quirks::default()
    };
    for quirks in hosts.into_iter().chain(deletes).chain([all_at_once]) {
        let (bucket, cluster) = written(quirks.clone(), 25).await;
        pass(35_000).await;
        assert_eq!(cluster.status().error, None, "{quirks:?}");
        assert!(bucket.keys(".log").len() < 5, "merged pieces are deleted: {quirks:?}");
        assert_eq!(restored(&bucket).await, Ok(cluster.state()));
    }
}

#[tokio::test(start_paused = true)]
async fn the_address_may_say_where_the_bucket_is_named() {
    let quirks = Quirks { virtual_host: Some("SecondLevelDomainForbidden"), ..Quirks::default() };
    let (bucket, _cluster) = written(quirks, 2).await;
    let list = async |address: &str| bucket.at(address, &KEYS).timelines().await.map(|it| it.len());
    assert_eq!(list("s3://data/quorate?endpoint=http://data.store.test").await, Ok(1));
    for fixed in
        [&format!("{ADDRESS}&addressing=path"), "s3://data/quorate?endpoint=http://127.0.0.1"]
    {
        assert!(remedy(&list(fixed).await.unwrap_err()).contains("addressing=virtual"));
    }
    bucket.quirks.lock().virtual_host = Some("SaysNothing");
    assert!(list(ADDRESS).await.is_err());
    assert_eq!(list(&format!("{ADDRESS}&addressing=virtual")).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn only_a_whole_listing_counts() {
    let (bucket, cluster) = written(Quirks { page_keys: Some(3), ..Quirks::default() }, 12).await;
    for odd in ["continuous/", "continuous//x", "continuous/g0-a/", "continuous/g0-a/../y"] {
        bucket.objects.0.lock().insert(odd.into(), Default::default());
    }
    for paging in [Paging::Tokens, Paging::NoTokens, Paging::FirstVersion, Paging::Silent] {
        bucket.quirks.lock().paging = paging;
        assert_eq!(restored(&bucket).await, Ok(cluster.state()), "{paging:?}");
    }
    for (paging, setting) in [(Paging::Stuck, "ListObjectsV2"), (Paging::WebPage, "`endpoint`")] {
        bucket.quirks.lock().paging = paging;
        assert!(remedy(&restored(&bucket).await.unwrap_err()).contains(setting));
        pass(60_000).await;
        assert!(remedy(&cluster.status().error.unwrap()).contains(setting));
    }
    let slow = Quirks { page_keys: Some(1), page_ms: 10_000, ..Quirks::default() };
    *bucket.quirks.lock() = slow;
    assert_eq!(restored(&bucket).await, Ok(cluster.state()), "each page has its own deadline");
}

#[tokio::test(start_paused = true)]
async fn an_object_that_is_not_needed_stops_nothing() {
    let bucket = Bucket::behind_s3(0, Quirks::default());
    let mut cluster = Cluster::new("a", &bucket, Policy { keep_ms: HOUR_MS, ..POLICY });
    cluster.write(4, 400_000).await;
    cluster.leaders.clear();
    let [_, newest] = &bucket.keys(".snap")[..] else { panic!("{:?}", bucket.keys("")) };
    for key in [newest, &bucket.keys("origin")[0]] {
        *bucket.quirks.lock() = Quirks { archived: [key.clone()].into(), ..Quirks::default() };
        assert_eq!(restored(&bucket).await, Ok(cluster.state()), "{key}");
        *bucket.quirks.lock() = Quirks { withheld: Some(key.clone()), ..Quirks::default() };
        assert_eq!(restored(&bucket).await, Ok(cluster.state()), "{key}");
    }
    for needed in [".snap", ".log"] {
        bucket.quirks.lock().withheld = Some(needed.into());
        cluster.elect();
        cluster.write(1, 1_000).await;
        let error = restored(&bucket).await.unwrap_err();
        assert!(matches!(&error, Error::Store(why) if why.contains(needed)), "{error}");
        assert!(remedy(&error).contains("s3:GetObject"));
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_group_replaces_what_was_archived_and_warns_of_what_is_withheld() {
    let (bucket, cluster) = written(Quirks::default(), 10).await;
    bucket.quirks.lock().archived = bucket.keys("").into_iter().collect();
    assert!(restored(&bucket).await.unwrap_err().to_string().contains("is archived"));
    pass(75_000).await;
    assert_eq!((restored(&bucket).await, cluster.status().error), (Ok(cluster.state()), None));

    bucket.quirks.lock().withheld = Some(String::new());
    pass(60_000).await;
    for _ in 0..20 {
        cluster.write(1, 3_000).await;
        assert!(remedy(&cluster.status().error.unwrap()).contains("s3:GetObject"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_limit_on_bodies_is_met_with_smaller_pieces_or_a_snapshot_or_else_named() {
    let (bucket, cluster) =
        written(Quirks { body_bytes_max: Some(500), ..Quirks::default() }, 1).await;
    cluster.write(120, 0).await;
    pass(120_000).await;
    assert_eq!((restored(&bucket).await, cluster.status().error), (Ok(cluster.state()), None));
    assert_eq!(bucket.catalog().await.timelines[0].spans().len(), 1, "no moment is lost");

    cluster.append(Some(noise(2_000).leak()));
    cluster.write(3, 1_000).await;
    assert_eq!((restored(&bucket).await, cluster.status().error), (Ok(cluster.state()), None));

    bucket.quirks.lock().body_bytes_max = Some(10);
    cluster.write(3, 1_000).await;
    let error = cluster.status().error.unwrap();
    assert!(
        error.contains("bytes is too large") && remedy(&error).contains("client_max_body_size")
    );
}

#[tokio::test(start_paused = true)]
async fn one_unanswered_upload_holds_the_backup_up_for_two_seconds() {
    let (bucket, cluster) = written(Quirks::default(), 2).await;
    bucket.quirks.lock().unanswered = 1;
    cluster.write(1, 2_200).await;
    assert_eq!((bucket.quirks.lock().unanswered, cluster.status().lag_ms), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_allows_no_deletes_is_not_read_again_and_again() {
    let bucket = Bucket::behind_s3(0, Quirks::default());
    *bucket.mood.lock() = Mood::DenyingDeletes;
    let cluster = Cluster::new("a", &bucket, Policy { keep_bytes: 1, ..POLICY });
    cluster.write(5, 1_000).await;
    pass(120_000).await;
    assert!(remedy(&cluster.status().error.unwrap()).contains("s3:DeleteObject"));
    let before = bucket.quirks.lock().bytes_read;
    pass(600_000).await;
    assert_eq!(bucket.quirks.lock().bytes_read, before);
}

#[tokio::test(start_paused = true)]
async fn the_loss_of_all_backups_is_reported_until_they_are_back_or_somebody_confirms_it() {
    let (bucket, mut cluster) = written(Quirks::default(), 3).await;
    for is_mounted_again in [true, false] {
        assert!(!cluster.status().lacks_earlier);
        let share = std::mem::take(&mut *bucket.objects.0.lock());
        pass(60_000).await;
        cluster.leaders.clear();
        cluster.elect();
        pass(HOUR_MS / 10).await;
        assert!(cluster.status().lacks_earlier);
        assert_eq!(restored(&bucket).await, Ok(cluster.state()));
        match is_mounted_again {
            true => *bucket.objects.0.lock() = share,
            false => drop(bucket.objects.0.lock().remove(EARLIER_MISSING).unwrap()),
        }
        pass(60_000).await;
    }
    assert!(!cluster.status().lacks_earlier);
}

#[tokio::test(start_paused = true)]
async fn keys_come_from_the_files_of_the_aws_command_line_and_follow_them() {
    let (bucket, home) = (Bucket::behind_s3(0, Quirks::default()), tempfile::tempdir().unwrap());
    let (folder, at) = (home.path().join(".aws"), home.path().to_str().unwrap());
    let keys = |id| format!("aws_access_key_id = {id}\r\naws_secret_access_key=hush\r\n");
    fs::create_dir(&folder).unwrap();
    let config = "[profile work]\nendpoint_url = http://store.test\ns3 =\n  addressing_style = \
        virtual\nsts =\n  endpoint_url = http://other.test\n[profile sso]\nsso_session = firm\n";
    fs::write(folder.join("config"), config).unwrap();
    bucket.quirks.lock().virtual_host = Some("SaysNothing");
    let repository = bucket.at("s3://data/quorate", &[("HOME", at), ("AWS_PROFILE", "work")]);
    let error = repository.timelines().await.unwrap_err();
    assert!(error.to_string().contains("no keys for profile work"), "{error}");
    for id in ["first", "renewed"] {
        let text = format!("\u{feff}[default]\n{}# note\n[work]\n{}", keys("other"), keys(id));
        fs::write(folder.join("credentials"), text).unwrap();
        repository.timelines().await.unwrap();
        assert_eq!(bucket.quirks.lock().key_id, id);
    }
    let colons = "[work]\naws_access_key_id: colon=\naws_secret_access_key : hush\n";
    fs::write(folder.join("credentials"), colons).unwrap();
    repository.timelines().await.unwrap();
    assert_eq!(bucket.quirks.lock().key_id, "colon=");
    for (variable, said) in [
        (("AWS_PROFILE", "sso"), "`sso_session`, which is not supported"),
        (("AWS_ROLE_ARN", "role"), "AWS_ROLE_ARN is ignored without AWS_WEB_IDENTITY_TOKEN_FILE"),
    ] {
        let variables = [("HOME", at), ("AWS_SHARED_CREDENTIALS_FILE", "~/none"), variable];
        let error = bucket.at(ADDRESS, &variables).timelines().await.unwrap_err();
        assert!(error.to_string().contains(said), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_region_of_a_profile_may_be_quoted_and_a_bad_one_is_blamed_on_its_source() {
    let (bucket, home) = (Bucket::behind_s3(0, Quirks::default()), tempfile::tempdir().unwrap());
    let file = home.path().join("config");
    let list = async |region: &str, more: &[(&str, &str)]| {
        // The settings of a profile count only with its keys.
        let keys = "aws_access_key_id = name\naws_secret_access_key = hush";
        fs::write(&file, format!("[default]\n{keys}\nregion = {region}\n")).unwrap();
        let variables = [&[("AWS_CONFIG_FILE", file.to_str().unwrap())], more].concat();
        let listed = bucket.at(ADDRESS, &variables).timelines().await;
        listed.map(drop).map_err(|error| error.to_string())
    };
    for region in ["eu-1", "\"eu-1\"", "'eu-1'"] {
        assert_eq!(list(region, &[]).await, Ok(()), "{region}");
    }
    assert!(list("eu 1", &[]).await.unwrap_err().contains("`region` of the profile"));
    let error = list("eu-1", &[("AWS_REGION", "eu 1")]).await.unwrap_err();
    assert!(error.contains("AWS_REGION is not"), "{error}");
}

#[tokio::test]
async fn a_large_snapshot_goes_up_and_down_in_chunks_and_only_under_its_true_name() {
    let chunk = Bytes::from(noise(700_000));
    let content = |last: Arc<Mutex<Vec<&'static str>>>| -> Content {
        let chunks = vec![chunk.clone(); 8];
        Arc::new(move || {
            let all = chunks.clone().into_iter().chain([last.lock().pop().unwrap().into()]);
            futures::stream::iter(all.map(Ok)).boxed()
        })
    };
    let folder = tempfile::tempdir().unwrap();
    let parted =
        Bucket::behind_s3(0, Quirks { body_bytes_max: Some(5 << 20), ..Quirks::default() });
    let whole = Bucket::behind_s3(0, Quirks { no_parts: true, ..Quirks::default() });
    let directory = Repository::open(&Location::Directory(folder.path().into()));
    for repository in [directory, parted.remote(), whole.remote()] {
        let timeline = Timeline::named("g0-a").unwrap();
        repository.write_note(&timeline.key("origin.json"), "{}".into()).await.unwrap();
        let write = async |index, ends: [&'static str; 2]| {
            let measured = Measured::of(content(Arc::new(Mutex::new(ends.into())))).await?;
            repository
                .write_snapshot(&timeline, (Point { index, ..Point::default() }, 0), 0, measured)
                .await
        };
        for changed in [["a", "b"], ["", "b"]] {
            assert!(matches!(write(1, changed).await, Err(Error::Member(_))));
        }
        let object = write(2, ["a", "a"]).await.unwrap();
        assert_eq!(repository.timelines().await.unwrap()[0].size(), (1, 5_600_001));
        let count = |mut from: Box<dyn Read + Send + Sync>| io::copy(&mut from, &mut io::sink());
        let read = repository.read_snapshot(&timeline, &object, count).await;
        assert_eq!(read.unwrap().unwrap(), object.bytes);
    }
    assert_eq!(parted.quirks.lock().parts.len(), 2);

    let key = parted.keys(".snap").pop().unwrap();
    parted.objects.0.lock().entry(key).and_modify(|it| it.0 = vec![1; it.0.len()].into());
    let catalog = Catalog::read(&parted.remote()).await.unwrap();
    let rotten = Reader::new(&parted.remote(), &catalog.timelines[0]).restore::<Hashed>(Until::End);
    assert!(rotten.await.unwrap_err().to_string().contains("wrong checksum"));
}

/// The kernel answers for `/proc` as some SMB mounts do.
#[cfg(target_os = "linux")]
#[test]
fn a_folder_that_cannot_be_synced_is_no_failure() {
    let refused = fs::File::open("/proc").unwrap().sync_all().unwrap_err();
    assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
    crate::sync_folder("/proc".as_ref()).unwrap();
    assert!(crate::sync_folder("/proc/none".as_ref()).is_err());
}
