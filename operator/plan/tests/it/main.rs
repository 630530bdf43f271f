//! Promises of the planner, told as scripts, as a toy world with faults, and as single cases.
#![expect(clippy::disallowed_methods, reason = "tests read their scripts and expected files, and make keys")]

mod adoption;
mod backups;
mod canary;
mod certificates;
mod contract;
mod drains;
mod drills;
mod fencing;
mod hibernation;
mod kstatus;
mod leaves;
mod maintenance;
mod migration;
mod operations;
mod recovery;
mod rendered;
mod repairs;
mod repeated;
mod schedules;
mod script;
mod search;
mod space;
mod status;
mod taken_back;
mod toy;
mod trust;
mod updates;
mod users;
mod volumes;
mod world;
