//! Aligns rows of text in labelled columns.

/// The widths of the columns of a table.
pub(in crate::cli::commands) struct Columns<const N: usize>([usize; N]);

impl<const N: usize> Columns<N> {
    /// Returns columns that are wide enough for the labels and these rows.
    pub(in crate::cli::commands) fn fitting(labels: [&str; N], rows: &[[String; N]]) -> Self {
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).fold(labels[at].len(), usize::max);
        Self(std::array::from_fn(width))
    }

    pub(in crate::cli::commands) fn line(&self, row: &[impl AsRef<str>; N]) -> String {
        let cells: Vec<_> = row.iter().zip(self.0).map(|(cell, width)| format!("{:<width$}", cell.as_ref())).collect();
        cells.join("  ").trim_end().to_owned()
    }
}

/// Formats a whole table, with the labels in its first line.
pub(in crate::cli::commands) fn table<const N: usize>(
    labels: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows: Vec<_> = rows.into_iter().collect();
    let columns = Columns::fitting(labels, &rows);
    let mut lines = vec![columns.line(&labels)];
    lines.extend(rows.iter().map(|row| columns.line(row)));
    lines.join("\n")
}
