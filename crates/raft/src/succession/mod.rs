//! What keeps a group and the one that replaced it from both serving clients. The new one knows its
//! lineage; a member of the old one that meets it at the address of a peer is fenced.

pub(crate) mod fence;
pub(crate) mod foreign_members;
pub(crate) mod lineage;
