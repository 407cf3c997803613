//! Tests of the checkers with examples and generated histories.
//! They are one program, which is linked once.

mod examples;
mod properties;
