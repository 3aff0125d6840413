//! What several commands do alike: show the answer to a write.

use client::proto::WriteReceipt;
use console::{Failure, Output};

use crate::shape::Receipt;

/// Shows the answer to a write.
pub(crate) fn show_receipt(output: &Output, receipt: Option<WriteReceipt>) -> Result<(), Failure> {
    let receipt = Receipt::from(receipt.unwrap_or_default());
    output.show(&receipt, Receipt::text)
}
