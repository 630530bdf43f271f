//! What the server made of wishes that it does not repeat word by word (a normalised quantity, say).
//!
//! This only saves writes: without it, after a restart, each such object is applied once more to no effect.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use operator_plan::resources::digest;
use serde_json::Value;

use super::compare;
use crate::limits;

/// Digests of a wish and of what the server made of it, by UID.
#[derive(Default)]
pub struct Accepted(Mutex<HashMap<String, (String, String)>>);

impl Accepted {
    /// True if `live` is what the server made of `wish`.
    pub fn is_made_of(&self, live: &Value, wish: &Value) -> bool {
        let Some(uid) = uid(live) else { return false };
        let accepted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        accepted.get(uid).is_some_and(|(wished, made)| {
            *wished == digest(wish) && *made == digest(&compare::projection(live, wish))
        })
    }

    /// Notes what the server made of `wish`, if it is not the wish itself.
    pub fn note(&self, answer: &Value, wish: &Value) {
        let Some(uid) = uid(answer).filter(|_| !compare::contains(answer, wish)) else { return };
        let digests = (digest(wish), digest(&compare::projection(answer, wish)));
        let mut accepted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if accepted.len() >= limits::ACCEPTED_MAX {
            accepted.clear();
        }
        accepted.insert(uid.to_owned(), digests);
    }
}

fn uid(object: &Value) -> Option<&str> {
    object.pointer("/metadata/uid")?.as_str()
}
