//! Promises of the API: what admission refuses and with which words, and that manifests, documents and reference fit.

mod admission;
mod documents;
mod manifests;
mod reference;
