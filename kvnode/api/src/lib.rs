//! The client port: gRPC and HTTP on one socket, and further listeners for metrics and health.
//!
//! [`serve`] moves connections to the threads that serve them, [`connection`] speaks HTTP on them, [`dispatch`] tells gRPC
//! from HTTP. [`observation`] is a smaller server, for the listeners of metrics and health. [`grpc`] answers the one;
//! [`web`] lets the other pass and has it answered by [`mod@http`] or, as calls, by [`gateway`]. [`auth`] knows the tokens
//! and passwords that clients show, [`spans`] traces calls, and [`profile`] says where time and memory go.
//!
//! Never: holds state of the cluster, which lives behind [`kvnode_member::LocalMember`], or talks to another member.

#![warn(clippy::missing_errors_doc)]

pub mod auth;
mod boot;
mod connection;
mod dispatch;
mod error;
mod gateway;
mod grpc;
mod health;
mod http;
mod http_guard;
pub mod limits;
mod observation;
mod observe;
mod profile;
mod rpc;
mod serve;
mod settings;
mod spans;
mod trace;
mod vars;
mod web;

pub use self::{
    boot::Boot,
    connection::Http2,
    dispatch::Dispatch,
    gateway::{Gateway, ROUTES, json},
    grpc::Services,
    health::Health,
    http::Endpoints,
    http_guard::{HttpGuard, HttpRules},
    observation::Observation,
    rpc::Rpc,
    serve::{Port, Workers},
    settings::Settings,
    spans::{CollectorError, Spans, Tracing},
    web::Web,
};
