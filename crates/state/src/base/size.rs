//! Sizes in sentences.

use core::fmt;

/// A count of bytes as people read it: `512 bytes`, `1.5 GiB`. Exact to a hundredth of its unit.
#[derive(Debug, Clone, Copy)]
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
        let Some((bits, unit)) = units.into_iter().find(|(bits, _)| self.0 >> bits > 0) else {
            return write!(f, "{} bytes", self.0);
        };
        let hundredths = u128::from(self.0).saturating_mul(100) >> bits;
        match (hundredths / 100, hundredths % 100) {
            (whole, 0) => write!(f, "{whole} {unit}"),
            (whole, part) if part % 10 == 0 => write!(f, "{whole}.{} {unit}", part / 10),
            (whole, part) => write!(f, "{whole}.{part:02} {unit}"),
        }
    }
}
