//! When there were alarms. The log has the last word on them, also since the database of etcd 3.4
//! may be ahead of its own index.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::database::Image;
use crate::error::Error;
use crate::log::Log;
use crate::log::requests::{Action, DISARM, RAISE};
use crate::records::{CORRUPT, NOSPACE};
use crate::source::Window;
use crate::store::Store;

/// Sets the alarms to those at `applied`, and returns the entries that may have met each kind.
pub(super) fn correct(
    store: &mut Store,
    image: &Image,
    log: &Log,
    applied: u64,
) -> Result<Vec<(i32, RangeInclusive<u64>)>, Error> {
    // For each alarm, whether it is raised, and since which entry.
    let mut states = BTreeMap::<(i32, u64), (bool, u64)>::new();
    let (mut spans, mut window, mut has_disarmed) = (Vec::new(), Window::default(), false);
    let until = if image.has_exact_index { applied } else { u64::MAX };
    for slot in log.between(0, until).iter().filter(|slot| slot.is_alarm && slot.is_checked) {
        let request = log.request(&mut window, slot)?.and_then(|it| it.action);
        let Some(Action::Alarm(set)) = request else { continue };
        let alarm = (set.kind, set.member);
        let before = states.get(&alarm).copied();
        match set.action {
            _ if !matches!(set.kind, NOSPACE | CORRUPT) => {}
            DISARM if slot.index > applied && before.is_none() => {
                store.tables.has_doubtful_alarms |= store.tables.alarms.insert(alarm);
            }
            RAISE if slot.index > applied => _ = states.entry(alarm).or_insert((false, slot.index)),
            RAISE if before.is_none_or(|(is_raised, _)| !is_raised) => {
                // A full etcd raises it again and again, perhaps since before the oldest file.
                let may_repeat = before.is_none() && slot.file == 0 && log.files.len() > 2;
                states.insert(alarm, (true, if may_repeat { 0 } else { slot.index }));
                has_disarmed = false;
            }
            DISARM if slot.index <= applied => {
                spans.push((set.kind, before.map_or(0, |(_, since)| since)..=slot.index));
                states.insert(alarm, (false, slot.index));
                has_disarmed = true;
            }
            _ => {}
        }
    }
    let alarms = &mut store.tables.alarms;
    for (alarm, &(is_raised, since)) in &states {
        if since <= applied && log.reach(since) >= applied {
            _ = if is_raised { alarms.insert(*alarm) } else { alarms.remove(alarm) };
        } else if is_raised {
            spans.push((alarm.0, since..=u64::MAX));
        }
    }
    let since = |alarm| states.get(alarm).map(|it| it.1).filter(|it| *it <= applied);
    spans.extend(alarms.iter().map(|alarm| (alarm.0, since(alarm).unwrap_or(0)..=u64::MAX)));
    store.tables.has_doubtful_alarms |= has_disarmed && !alarms.is_empty();
    Ok(spans)
}
