//! Says outright that threads can share a [`State`]. The compiler would find that by itself, but
//! by a walk through all its maps for each `async fn` that can reach one, which takes most of the
//! time in which the doors are compiled.
#![expect(unsafe_code, reason = "`Send` and `Sync` can be stated in no other way")]

use super::State;

// SAFETY: every field is `Send`, or the constant below would not compile.
unsafe impl Send for State {}
// SAFETY: every field is `Sync`, likewise.
unsafe impl Sync for State {}

/// Names every field once for the pattern, which has no `..`, and for the bound.
macro_rules! all_are_shared {
    ($($(#[$only:meta])* $field:ident),*) => {
        const _: fn(&State) = |State { $($(#[$only])* $field),* }| {
            $($(#[$only])* is_shared($field);)*
        };
    };
}

const fn is_shared<T: Send + Sync>(_: &T) {}

all_are_shared! {
    scalars, nodes, frozen, channels, drops, requests, choices, cleaners, marks, query, keys, users,
    auth, index, sum, witness, #[cfg(feature = "internals")] poison
}
