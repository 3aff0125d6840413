//! Replicated settings: the table of all, and the handler of SetPolicy, the only way to change one.
//! What differs between machines is in the server's configuration; bounds are in `limits`.

mod kind;
mod page;
mod read;
pub(crate) mod similar;
mod table;

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::event::Event;
use crate::ids::{GroupName, Text};
use crate::level;
use crate::limits;
use crate::loads::{settle, update, wanted};
use crate::outcome::{Rejection, limit_len};
use crate::overrides::plan;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use table::FIELDS;

pub use kind::{Factor, version};
pub use page::page;
pub use read::SettingInfo;
pub use similar::{choice, similar};
pub use table::{BY_NAME, Policy, Setting};

/// The settings that name how data channels are placed and moved. The ways themselves are in the
/// planner.
pub const CHANNEL_POLICIES: [Setting; 5] = [
    Setting::ChannelAssignPolicy,
    Setting::ChannelReassignPolicy,
    Setting::ChannelDeregisterPolicy,
    Setting::ChannelRegisterPolicy,
    Setting::ChannelBalancePolicy,
];

/// What the balancer `weighted` weighs.
const WEIGHTS: [Setting; 5] = [
    Setting::BalanceWeightMemory,
    Setting::BalanceWeightRows,
    Setting::BalanceWeightSegments,
    Setting::BalanceWeightChannels,
    Setting::BalanceWeightCollection,
];

/// Longest cool-down of a group at level 1, unless an operator changed it.
const COOLDOWN_MAX_MS_OF_LEVEL_1: u64 = 60_000;

pub(crate) fn invalid(field: &str, value: &str, allowed: String) -> Rejection {
    Rejection::Invalid { field: field.to_owned(), value: value.to_owned(), allowed }
}

impl Policy {
    /// The settings of a new group before its first level is raised.
    pub fn of_level_1() -> Self {
        Self { cooldown_max_ms: COOLDOWN_MAX_MS_OF_LEVEL_1, ..Self::default() }
    }

    /// With all candidates cooling down a channel waits for the first of them: a minute was long
    /// after the reason had gone.
    pub(crate) fn shorten_cooldown(&mut self) {
        if self.cooldown_max_ms == COOLDOWN_MAX_MS_OF_LEVEL_1 {
            self.cooldown_max_ms = Self::default().cooldown_max_ms.max(self.cooldown_base_ms);
        }
    }

    /// These settings with some values changed, all or none. Those that are stored by name are
    /// only checked: they are not part of the policy.
    ///
    /// # Errors
    /// [`Rejection::Invalid`] names the first setting that is unknown, out of range, or does not
    /// go with another one.
    pub fn with(&self, values: &BTreeMap<Text, Text>) -> Result<Self, Rejection> {
        let mut policy = self.clone();
        for (name, value) in values {
            let (name, value) = (name.as_str(), value.as_str());
            let field = FIELDS.iter().find(|field| field.entry.name == name);
            let by_name = || Setting::of(name).map(Setting::entry);
            let entry = field.map(|field| &field.entry).or_else(by_name);
            let entry = entry.ok_or_else(|| invalid(name, value, similar::unknown(name)))?;
            if !entry.kind.permits(value) {
                return Err(invalid(name, value, entry.kind.allowed()));
            }
            if let Some(field) = field {
                (field.set)(&mut policy, value);
            }
        }
        policy.check_relations()?;
        Ok(policy)
    }

    /// Names of the settings that have another value there.
    fn differing(&self, other: &Self) -> impl Iterator<Item = Text> {
        let differing = FIELDS.iter().filter(|field| (field.show)(self) != (field.show)(other));
        differing.map(|field| Text::cut(field.entry.name))
    }

    fn check_relations(&self) -> Result<(), Rejection> {
        let half_ttl_ms = self.ttl_ms / 2;
        if self.margin_ms > half_ttl_ms {
            let allowed = format!("at most half of ttl_ms, {half_ttl_ms}");
            return Err(invalid("margin_ms", &self.margin_ms.to_string(), allowed));
        }
        // An outdated leader may go on acknowledging renewals for one election timeout.
        let election_ms = limits::ELECTION_TIMEOUT_MS_MAX;
        if self.expiry_grace_ms.saturating_add(self.margin_ms) <= election_ms {
            let needed_ms = election_ms.saturating_sub(self.margin_ms);
            let allowed = format!(
                "above {needed_ms}: with margin_ms above the election timeout, {election_ms}"
            );
            return Err(invalid("expiry_grace_ms", &self.expiry_grace_ms.to_string(), allowed));
        }
        if self.cooldown_max_ms < self.cooldown_base_ms {
            let allowed = format!("at least cooldown_base_ms, {}", self.cooldown_base_ms);
            return Err(invalid("cooldown_max_ms", &self.cooldown_max_ms.to_string(), allowed));
        }
        Ok(())
    }
}

/// The resource groups that a value names.
pub(crate) fn groups_in(value: &str) -> Vec<GroupName> {
    kind::groups(value).unwrap_or_default()
}

/// The settings stored by name as they would be after a change that is being judged.
pub(crate) struct Intended<'a> {
    state: &'a State,
    changed: &'a [(Setting, Text)],
}

impl Intended<'_> {
    pub(crate) fn changes(&self, setting: Setting) -> bool {
        self.changed.iter().any(|(changed, _)| *changed == setting)
    }

    pub(crate) fn setting(&self, setting: Setting) -> &str {
        let new = self.changed.iter().find(|(changed, _)| *changed == setting);
        new.map_or_else(|| self.state.setting(setting), |(_, value)| value.as_str())
    }
}

/// The policy with these values. Released members refuse a name that they do not know, even if its
/// value would stay, so every member has to until the level of that name.
pub(crate) fn checked(state: &State, values: &BTreeMap<Text, Text>) -> Result<Policy, Rejection> {
    let named = values.keys().filter_map(|name| Setting::of(name.as_str()));
    for setting in named.filter(|setting| setting.entry().level >= level::WHOLE_ETCD) {
        level::need(state, setting.name(), setting.entry().level)?;
    }
    state.policy().with(values)
}

pub(crate) fn set_policy(tx: &mut Tx<'_>, values: &BTreeMap<Text, Text>) -> Handled {
    limit_len("settings in one command", values.len(), limits::SETTINGS_MAX)?;
    let policy = checked(tx.state(), values)?;
    let by_name = changed_by_name(tx.state(), values);
    for (setting, _) in &by_name {
        level::need(tx.state(), setting.name(), setting.entry().level)?;
    }
    // A later restore must not find its consent given already.
    let generation = tx.revision().generation();
    if let Some((setting, value)) = by_name.iter().find(|(it, _)| *it == Setting::GarbageGeneration)
        && value.as_str().parse().is_ok_and(|it: u16| it > generation)
    {
        let allowed = alloc::format!("at most {generation}, the generation of this group");
        return Err(crate::serving::reject::parameter(setting.name(), value, &allowed));
    }
    let intended = Intended { state: tx.state(), changed: &by_name };
    if !by_name.is_empty() {
        check_ring(&intended)?;
        wanted::check_defaults(tx.state(), &intended)?;
        check_weights(&intended)?;
    }
    let changed = policy != *tx.state().policy();
    if !changed && by_name.is_empty() {
        return ALREADY;
    }
    let follow = [Setting::DefaultReplicaNumber, Setting::DefaultResourceGroups]
        .into_iter()
        .any(|setting| intended.changes(setting));
    let names = by_name.iter().map(|(setting, _)| Text::cut(setting.name()));
    let names: Vec<Text> = tx.state().policy().differing(&policy).chain(names).collect();
    plan::forget_about(tx, &names);
    if changed {
        tx.emit(Event::PolicyChanged { policy });
    }
    let before = wanted::ReplicaSpec::by_settings(tx.state());
    let streaming = tx.state().flag(Setting::Streaming);
    for (setting, value) in by_name {
        tx.emit(Event::ChoiceChanged { setting: Text::cut(setting.name()), value });
    }
    if streaming != tx.state().flag(Setting::Streaming) {
        settle::settle_all(tx);
    }
    if follow {
        update::update_unspecified(tx, &before);
    }
    Ok(Verdict::Done)
}

/// Settings stored by name that get another value, in the order of their names.
fn changed_by_name(state: &State, values: &BTreeMap<Text, Text>) -> Vec<(Setting, Text)> {
    let known = |(name, value): (&Text, &Text)| Some((Setting::of(name.as_str())?, value.clone()));
    let differs = |(setting, value): &(Setting, Text)| state.setting(*setting) != value.as_str();
    values.iter().filter_map(known).filter(differs).collect()
}

/// Refuses policies that would undo each other's moves for ever.
fn check_ring(intended: &Intended<'_>) -> Result<(), Rejection> {
    let register = Setting::ChannelRegisterPolicy;
    let balance = intended.setting(Setting::ChannelBalancePolicy);
    if intended.setting(register) == "consistent_hash" && balance != "none" {
        let name = register.name();
        let allowed =
            format!("only none goes with {name} = consistent_hash, whose ring is not even");
        return Err(invalid(Setting::ChannelBalancePolicy.name(), balance, allowed));
    }
    Ok(())
}

/// Refuses weights that would all be zero: nothing would be uneven.
fn check_weights(intended: &Intended<'_>) -> Result<(), Rejection> {
    if WEIGHTS.into_iter().any(|weight| intended.setting(weight) != "0") {
        return Ok(());
    }
    let Some(weight) = WEIGHTS.into_iter().find(|weight| intended.changes(*weight)) else {
        return Ok(());
    };
    let names = WEIGHTS.map(Setting::name).join(", ");
    Err(invalid(weight.name(), "0", format!("one of {names} must be above 0")))
}
