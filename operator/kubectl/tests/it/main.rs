//! Promises of the plugin that need no cluster: what its commands show, what they write, and what they understand.

mod commands;
mod looks;
mod recoveries;
mod screens;
mod writes;
