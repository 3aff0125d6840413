//! The shape of the texts that stand beside health reasons, errors, metrics and configuration
//! keys. The tests in `cli/src/reference` make pages of them, so links are relative to docs/.

/// What the manual says about one thing, in whole sentences of Markdown.
#[derive(Debug, Clone, Copy)]
pub struct Explanation {
    pub meaning: &'static str,
    /// What to do about it, when to worry, or when to change it.
    pub advice: &'static str,
}

/// A part of a page.
#[derive(Debug, Clone, Copy)]
pub struct Section<T: 'static> {
    pub title: &'static str,
    pub introduction: &'static str,
    pub entries: &'static [T],
}
