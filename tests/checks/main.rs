//! Checks that the parts of the project agree: the layers of `src`, the manual, the documented bytes and the corpora of
//! the fuzz targets. They take seconds.
#![allow(clippy::unwrap_used)]

mod actor_tutorial;
mod figures;
mod fuzz_corpora;
mod layers;
mod manual;
mod parsed_texts;
// Git for Windows checks links out as text files.
#[cfg(unix)]
mod wire_golden;
