//! Remembers from which inputs a long step was completed, so that it is not done twice.

use std::fs;
use std::path::PathBuf;

use anyhow::Context;

pub(crate) struct Stamp {
    file: PathBuf,
    inputs: String,
}

impl Stamp {
    pub(crate) fn new(file: PathBuf, inputs: impl Into<String>) -> Self {
        Self { file, inputs: inputs.into() }
    }

    pub(crate) fn is_current(&self) -> bool {
        fs::read_to_string(&self.file).is_ok_and(|found| found == self.inputs)
    }

    /// Does the work, unless it was completed from the same inputs.
    pub(crate) fn make(&self, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        if self.is_current() { Ok(()) } else { self.remake(work) }
    }

    pub(crate) fn remake(&self, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        fs::create_dir_all(self.file.parent().context("a stamp has no folder")?)?;
        // Work that is interrupted may have overwritten half of the earlier result.
        fs::write(&self.file, "")?;
        work()?;
        Ok(fs::write(&self.file, &self.inputs)?)
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn work_is_repeated_for_other_inputs_and_after_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        let stamp = |inputs| Stamp::new(folder.path().join("step/done"), inputs);
        stamp("a").make(|| Ok(())).unwrap();
        stamp("a").make(|| bail!("done twice")).unwrap();
        assert!(stamp("b").make(|| bail!("interrupted")).is_err());
        assert!(!stamp("a").is_current() && !stamp("b").is_current());
    }
}
