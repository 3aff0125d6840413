//! What the settings of a group are: for apply and the planner by type, for people in words.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use super::kind::{self, Factor, Kind};
use super::table::{BY_NAME, Entry, FIELDS, Policy, Setting};
use crate::ids::{GroupName, Text};
use crate::legacy;
use crate::state::State;

/// One setting in words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingInfo {
    pub name: &'static str,
    /// Present value.
    pub value: String,
    /// Value in a new group.
    pub default: String,
    /// Permitted values.
    pub allowed: String,
    /// What it does.
    pub about: &'static str,
}

impl SettingInfo {
    fn new(entry: &Entry, value: String, default: String) -> Self {
        let Entry { name, kind, about, .. } = *entry;
        Self { name, value, default, allowed: kind.allowed(), about }
    }
}

impl Setting {
    /// Its name for people and on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.entry().name
    }

    /// The names it may have as a value; empty: its values are no names.
    #[must_use]
    pub const fn names(self) -> &'static [&'static str] {
        match self.entry().kind {
            Kind::OneOf(names) => names,
            _ => &[],
        }
    }

    /// For a limit: twice this amount, or else its highest value. None if that is still too low.
    #[must_use]
    pub fn with_room_for(self, amount: usize) -> Option<u64> {
        let Kind::Number { max, .. } = self.entry().kind else { return None };
        let amount = u64::try_from(amount).ok().filter(|it| *it <= max)?;
        Some(amount.saturating_mul(2).min(max))
    }

    /// The one of this name.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        BY_NAME.iter().copied().find(|known| known.name() == name)
    }
}

impl Policy {
    /// These settings in words, in the order of the fields.
    #[must_use]
    pub fn describe(&self) -> Vec<SettingInfo> {
        let default = Self::default();
        let info = |field: &super::table::Field| {
            SettingInfo::new(&field.entry, (field.show)(self), (field.show)(&default))
        };
        FIELDS.iter().map(info).collect()
    }
}

impl State {
    /// All settings in words, in the order of the table.
    #[must_use]
    pub fn settings(&self) -> Vec<SettingInfo> {
        let by_name = BY_NAME.iter().map(|setting| {
            let (value, default) = (self.setting(*setting), setting.default_text());
            SettingInfo::new(setting.entry(), value.to_owned(), default.to_owned())
        });
        self.policy().describe().into_iter().chain(by_name).collect()
    }

    /// A setting as text, such as the name that was chosen.
    #[must_use]
    pub fn setting(&self, setting: Setting) -> &str {
        let is_fixed = !legacy::keys_have_settings(self.level());
        match setting {
            Setting::EtcdQuotaBytes if is_fixed => "2147483648",
            Setting::EtcdHistoryMinAgeMs if is_fixed => "0",
            Setting::EtcdHistoryMaxBytes if is_fixed => "67108864",
            _ => self.stored_setting(setting.name()).map_or(setting.default_text(), Text::as_str),
        }
    }

    /// A setting that is a whole number.
    #[must_use]
    pub fn number(&self, setting: Setting) -> u64 {
        self.setting(setting).parse().unwrap_or_default()
    }

    /// A setting that is true or false.
    #[must_use]
    pub fn flag(&self, setting: Setting) -> bool {
        self.setting(setting) == "true"
    }

    /// A setting that is a decimal number, in millionths.
    #[must_use]
    pub fn factor(&self, setting: Setting) -> Factor {
        kind::factor(self.setting(setting)).unwrap_or_default()
    }

    /// Our name of the balancer that is chosen.
    #[must_use]
    pub fn balancer(&self) -> &'static str {
        kind::balancer(self.setting(Setting::Balancer)).unwrap_or("weighted")
    }

    /// The version below which a query node holds up balancing; none: no version does.
    #[must_use]
    pub fn balance_version_min(&self) -> Option<(u64, u64, u64)> {
        kind::version(self.setting(Setting::BalanceVersionMin))
    }

    /// Whether collections are balanced in the order of their ids; else by rows, most first.
    #[must_use]
    pub fn balances_by_id(&self) -> bool {
        self.setting(Setting::BalanceOrder) == "by_collection_id"
    }

    /// The resource groups of collections that name none; empty: not set.
    #[must_use]
    pub fn default_groups(&self) -> Vec<GroupName> {
        super::groups_in(self.setting(Setting::DefaultResourceGroups))
    }
}
