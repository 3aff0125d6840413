//! The rule that needs the syntax tree: what needs a comment.
//! Lints of the compiler are not repeated here.
//! Called by tidy for every Rust file.

use syn::visit::{self, Visit};

use super::finding::Finding;
use super::tree::SourceFile;

/// Crates whose public items have to say what they are. Fields need not: a name and a type often
/// say all, which the lint `missing_docs` does not know.
const DOCUMENTED: [&str; 1] = ["crates/state/src/"];

/// Adds every public item without a comment; a file that does not parse is a finding itself.
pub(crate) fn examine(file: &SourceFile, findings: &mut Vec<Finding>) {
    if !DOCUMENTED.iter().any(|folder| file.path.starts_with(folder)) {
        return;
    }
    match syn::parse_file(&file.text) {
        Ok(tree) => Items { path: &file.path, findings }.visit_file(&tree),
        Err(error) => {
            let line = error.span().start().line;
            findings.push(Finding::new(&file.path, line, "syntax", error.to_string()));
        }
    }
}

struct Items<'a> {
    path: &'a str,
    findings: &'a mut Vec<Finding>,
}

impl Items<'_> {
    fn look(&mut self, public: &syn::Visibility, attributes: &[syn::Attribute], name: &syn::Ident) {
        let documented = attributes.iter().any(|attribute| attribute.path().is_ident("doc"));
        if matches!(public, syn::Visibility::Public(_)) && !documented {
            let text = format!("say what `{name}` is");
            self.findings.push(Finding::new(self.path, name.span().start().line, "no-doc", text));
        }
    }
}

impl<'ast> Visit<'ast> for Items<'_> {
    fn visit_item(&mut self, item: &'ast syn::Item) {
        match item {
            syn::Item::Const(item) => self.look(&item.vis, &item.attrs, &item.ident),
            syn::Item::Enum(item) => self.look(&item.vis, &item.attrs, &item.ident),
            syn::Item::Fn(item) => self.look(&item.vis, &item.attrs, &item.sig.ident),
            syn::Item::Struct(item) => self.look(&item.vis, &item.attrs, &item.ident),
            syn::Item::Trait(item) => self.look(&item.vis, &item.attrs, &item.ident),
            syn::Item::Type(item) => self.look(&item.vis, &item.attrs, &item.ident),
            _ => {}
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.look(&function.vis, &function.attrs, &function.sig.ident);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_items_say_what_they_are_and_fields_need_not() {
        let rules = |text: &str| {
            let file =
                SourceFile { path: "crates/state/src/a.rs".to_owned(), text: text.to_owned() };
            let mut findings = Vec::new();
            examine(&file, &mut findings);
            findings.iter().map(|finding| finding.rule).collect::<Vec<_>>()
        };
        assert!(rules("/// A point.\npub struct P { pub x: u8 }\nfn f() {}").is_empty());
        assert_eq!(rules("pub struct P;\nimpl P { pub fn f() {} }"), ["no-doc", "no-doc"]);
        assert_eq!(rules("fn {"), ["syntax"]);
    }
}
