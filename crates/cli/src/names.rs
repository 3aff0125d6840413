//! Turns the names and ids that people give into what the API takes. Every argument that means a
//! node goes through here, so that the same word is the same node in all commands.

use client::proto::{
    CollectionSpec, DescribeCollectionRequest, DescribeNodeRequest, ListNodesRequest, Node,
    NodeRef, ReadOptions, ThawNodeRequest, WriteOptions,
};
use client::{ErrorKind, Operator, node_named, node_numbered};
use console::{Code, Consistency, Failure, Global};

use crate::collection::collection_ref;

/// Looks names up in a group.
pub(crate) struct Names<'a> {
    operator: &'a Operator,
    read: Option<ReadOptions>,
}

impl<'a> Names<'a> {
    pub(crate) fn new(operator: &'a Operator, global: &Global) -> Self {
        Self { operator, read: global.read_or(Consistency::Linearizable) }
    }

    /// For commands that work without a leader.
    pub(crate) fn stale(operator: &'a Operator, global: &Global) -> Self {
        Self { operator, read: global.read_or(Consistency::Stale) }
    }

    /// A number is an id or a name, whichever there is, and is refused where both are: `id:2` and
    /// `name:2` say which.
    pub(crate) async fn node(&self, given: &str) -> Result<NodeRef, Failure> {
        let literal = node_named(given);
        let Some(other) = self.other_reading(given).await? else { return Ok(literal) };
        if found(self.describe(literal.clone()).await)?.is_none() {
            return Ok(other);
        }
        self.refuse_if_id_of_another(given).await.map(|()| literal)
    }

    pub(crate) async fn nodes(&self, given: &[String]) -> Result<Vec<NodeRef>, Failure> {
        futures::future::try_join_all(given.iter().map(|one| self.node(one))).await
    }

    pub(crate) async fn node_id(&self, given: &str) -> Result<u64, Failure> {
        let meant = self.node(given).await?;
        Ok(if meant.node_id == 0 { self.describe(meant).await?.node_id } else { meant.node_id })
    }

    /// The id of a session that may be over. Its epoch leaves no doubt whom a number means.
    pub(crate) async fn session_id(&self, given: &str, epoch: u64) -> Result<u64, Failure> {
        let nodes = self.operator.all_nodes(self.read).await?;
        let named = nodes.iter().find(|node| node.node_epoch == epoch && node.name == given);
        match named.map(|node| node.node_id).or_else(|| given.parse().ok()) {
            Some(node_id) => Ok(node_id),
            None => self.node_id(given).await,
        }
    }

    /// The name of a worker, by the rule of [`Self::node`]. A frozen worker need not be up.
    pub(crate) async fn worker(&self, given: &str) -> Result<String, Failure> {
        let Some(other) = self.other_reading(given).await? else { return Ok(given.to_owned()) };
        // No read lists frozen names, but a thaw that changes nothing knows them.
        let write = Some(WriteOptions { validate_only: true, ..WriteOptions::default() });
        let known = self.operator.thaw_node(ThawNodeRequest { write, name: given.to_owned() });
        if found(known.await)?.is_some() {
            return self.refuse_if_id_of_another(given).await.map(|()| given.to_owned());
        }
        Ok(if other.node_id == 0 { other.name } else { self.describe(other).await?.name })
    }

    /// An id need not be in the catalogue: data channels name collections that none has.
    pub(crate) async fn collection_id(&self, given: &str) -> Result<u64, Failure> {
        self.refuse_if_ambiguous(given).await?;
        match collection_ref(given).collection_id {
            0 if given.parse() != Ok(0) => Ok(self.collection(given).await?.collection_id),
            collection_id => Ok(collection_id),
        }
    }

    /// A number is an id, unless only a name is like it, as with partitions by year.
    pub(crate) async fn partition_ids(
        &self,
        collection: &str,
        given: &[String],
    ) -> Result<Vec<u64>, Failure> {
        if given.is_empty() {
            return Ok(Vec::new());
        }
        let partitions = match self.collection(collection).await {
            // The release of an unknown collection is no error.
            Err(Failure::Because(Code::NotFound, _)) if id(collection).is_some() => Vec::new(),
            spec => spec?.partitions,
        };
        let one = |given: &String| {
            let number = given.parse().ok();
            let by_id = partitions.iter().find(|one| Some(one.partition_id) == number);
            let named = |name: &str| partitions.iter().find(|one| one.name == name);
            let respelt = input::respelt(given, || named(given).is_some());
            let known = by_id.or_else(|| named(respelt.as_ref().unwrap_or(given)));
            known.map(|one| one.partition_id).or(number).ok_or_else(|| {
                let reason = format!("collection {collection} has no partition {given:?}");
                Failure::new(Code::NotFound, reason)
            })
        };
        given.iter().map(one).collect()
    }

    pub(crate) async fn collection(&self, given: &str) -> Result<CollectionSpec, Failure> {
        let collection = Some(collection_ref(given));
        let request = DescribeCollectionRequest { read: self.read, collection };
        Ok(self.operator.describe_collection(request).await?.spec.unwrap_or_default())
    }

    /// Refuses the name of a collection that would be read as an id, or as `database/name`.
    pub(crate) async fn refuse_if_ambiguous(&self, given: &str) -> Result<(), Failure> {
        let (meant, literal) = (collection_ref(given), client::collection_named(given));
        if meant == literal || given.starts_with('/') {
            return Ok(());
        }
        let spec = async |collection| {
            let request =
                DescribeCollectionRequest { read: self.read, collection: Some(collection) };
            found(self.operator.describe_collection(request).await).map(|it| it?.spec)
        };
        let Some(named) = spec(literal).await? else { return Ok(()) };
        let (other, as_name) = (named.collection_id, remedy::quoted(format!("/{given}")));
        let reason = match spec(meant.clone()).await? {
            Some(spec) if spec.collection_id == other => return Ok(()),
            Some(spec) if meant.collection_id != 0 => format!(
                "{given} is both the id of collection {:?} and a name of collection {other}: write \
                 {} or {as_name}",
                spec.name,
                remedy::quoted(format!("{}/{}", spec.database, spec.name))
            ),
            Some(spec) => format!(
                "{given} is a name of both collection {0} and collection {other}: write id:{0} or \
                 {as_name}",
                spec.collection_id
            ),
            None => {
                let reason = format!("for the collection that is named {given:?}, write {as_name}");
                return Err(Failure::new(Code::NotFound, reason));
            }
        };
        Err(Failure::new(Code::Conflict, reason))
    }

    /// What the text means if no worker has it as its name.
    async fn other_reading(&self, given: &str) -> Result<Option<NodeRef>, Failure> {
        if let Some(node_id) = printed_id(given) {
            // Where workers are called so, n2 may be one that is down, and must not hit another.
            let first = ListNodesRequest { read: self.read, page_size: 1, ..Default::default() };
            let gone = self.operator.list_nodes(first).await?.ended;
            let nodes = self.operator.all_nodes(self.read).await?;
            let mut names = nodes.iter().map(|it| &it.name).chain(gone.iter().map(|it| &it.name));
            return Ok(names
                .all(|name| printed_id(name).is_none())
                .then(|| node_numbered(node_id)));
        }
        let number = given.strip_prefix("id:").unwrap_or(given);
        let numbered = id(number).or_else(|| printed_id(number)).map(node_numbered);
        Ok(numbered.or_else(|| given.strip_prefix("name:").map(node_named)))
    }

    async fn describe(&self, node: NodeRef) -> Result<Node, client::Error> {
        let request = DescribeNodeRequest { read: self.read, node: Some(node) };
        Ok(self.operator.describe_node(request).await?.node.unwrap_or_default())
    }

    async fn refuse_if_id_of_another(&self, name: &str) -> Result<(), Failure> {
        let Some(node_id) = id(name) else { return Ok(()) };
        let numbered = found(self.describe(node_numbered(node_id)).await)?;
        let Some(other) = numbered.filter(|node| node.name != name) else { return Ok(()) };
        let named = match found(self.describe(node_named(name)).await)? {
            Some(node) => format!("node {}", node.node_id),
            None => String::from("a frozen worker"),
        };
        let reason = format!(
            "{name} is both the id of worker {:?} and the name of {named}: write id:{node_id} or \
             name:{name}",
            other.name
        );
        Err(Failure::new(Code::Conflict, reason))
    }
}

/// 0 is no id: it would be a reference to nothing.
fn id(given: &str) -> Option<u64> {
    given.parse().ok().filter(|id| *id != 0)
}

/// The id in `n2`, as events and findings print it.
fn printed_id(given: &str) -> Option<u64> {
    id(given.strip_prefix('n')?)
}

fn found<T>(answer: Result<T, client::Error>) -> Result<Option<T>, Failure> {
    match answer {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        answer => Ok(Some(answer?)),
    }
}
