//! Plain tables.

use std::fmt::Display;

use comfy_table::{Cell, CellAlignment, Table as Grid, presets};

/// Column names with their values.
pub type Cells<'a> = &'a [(&'a str, &'a dyn Display)];

/// A table with a title.
#[derive(Clone, Debug)]
pub struct Table {
    title: String,
    grid: Grid,
}

impl Table {
    /// Creates an empty table.
    pub fn new(title: &str, columns: &[&str]) -> Self {
        let mut grid = Grid::new();
        grid.load_style(presets::ASCII_MARKDOWN).set_header(columns.to_vec());
        Self { title: title.to_owned(), grid }
    }

    /// Creates a table with a single row.
    pub fn of_one_row(title: &str, cells: Cells<'_>) -> Self {
        let (columns, values): (Vec<_>, Vec<_>) = cells.iter().copied().unzip();
        let mut table = Self::new(title, &columns);
        table.values(&values);
        table
    }

    /// Adds a row of values of any type.
    pub fn values(&mut self, values: &[&dyn Display]) {
        self.row(&values.iter().map(ToString::to_string).collect::<Vec<_>>());
    }

    /// Adds a row; cells that begin with a digit go to the right.
    pub fn row(&mut self, cells: &[String]) {
        self.grid.add_row(cells.iter().map(|cell| {
            let number = cell.chars().next().is_some_and(|first| first.is_ascii_digit());
            let cell = Cell::new(cell);
            if number { cell.set_alignment(CellAlignment::Right) } else { cell }
        }));
    }
}

impl Display for Table {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "\n{}\n\n{}\n", self.title, self.grid)
    }
}
