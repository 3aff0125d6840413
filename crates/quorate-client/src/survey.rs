//! Notices an address list that leads to more than one group: whichever answered first would get
//! the writes. Called by the command line, and by an agent before it joins a group.

use std::collections::BTreeMap;
use std::fmt;

use futures::future::join_all;

use crate::operator::Operator;

/// A group, and where it answers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// Its id.
    pub cluster_id: String,
    /// Rises with each restore and each recovery.
    pub generation: u32,
    /// Those of the asked addresses that lead to it.
    pub addresses: Vec<String>,
}

/// More than one group answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MixedGroups(pub Vec<Group>);

impl MixedGroups {
    /// The group that has replaced all the others, if there is one.
    pub fn successor(&self) -> Option<&Group> {
        let newest = self.0.iter().max_by_key(|group| group.generation)?;
        let equals = self.0.iter().filter(|group| group.generation == newest.generation);
        (equals.count() == 1).then_some(newest)
    }
}

impl fmt::Display for MixedGroups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the addresses lead to different groups: ")?;
        for Group { cluster_id, generation, addresses } in &self.0 {
            write!(f, "{} to {cluster_id} of generation {generation}; ", addresses.join(","))?;
        }
        f.write_str("stop the wrong one, or take it out of the list")
    }
}

impl std::error::Error for MixedGroups {}

impl Operator {
    /// Asks all these addresses at once which group they belong to. One that does not answer
    /// quickly, or belongs to none, is left out.
    pub async fn survey(&self, addresses: &[String]) -> Result<(), MixedGroups> {
        if addresses.len() < 2 {
            return Ok(());
        }
        // Connections of its own, so that none stays open to members that are not needed.
        let quick = self.apart().with_deadline(self.options.ask_another_after);
        let members = addresses.iter().map(|address| quick.pinned(address).ok());
        let asked: Vec<_> = members.map(|one| async move { one?.identify().await.ok() }).collect();
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        for (address, told) in addresses.iter().zip(join_all(asked).await) {
            let Some(told) = told.filter(|told| !told.cluster_id.is_empty()) else { continue };
            let group = groups.entry(told.cluster_id.clone()).or_default();
            group.cluster_id = told.cluster_id;
            group.generation = group.generation.max(told.generation);
            group.addresses.push(address.clone());
        }
        if groups.len() < 2 { Ok(()) } else { Err(MixedGroups(groups.into_values().collect())) }
    }
}

/// The generation that a revision, term or epoch is of.
pub(crate) fn generation_of(number: u64) -> u32 {
    u32::try_from(number >> 48).unwrap_or(u32::MAX)
}
