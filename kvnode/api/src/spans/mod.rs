//! Traces of calls, sent to a collector by OTLP as etcd sends them (`server/embed/config_tracing.go`).
//!
//! ```text
//! etcdserverpb.KV/Put     the call, named as Go's gRPC names it
//!   put                   what it asks for, with etcd's name and attributes
//!     raft                from the proposal until the members agreed on it
//!       disk              this member's own log is written
//!     apply               the batch with the entry is applied
//! ```
//! A call is traced if its client traces it, by the headers of W3C's trace context. Of the calls whose clients say nothing,
//! as many are traced as the flags ask for. Where tracing is off, there is no [`Spans`], and a call costs a look at that.

mod asked;
#[cfg(test)]
mod tests;

use std::{
    any::Any,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kvnode_metrics::{Stage, Stages};
use kvnode_mvcc::RaftIndex;
use opentelemetry::{
    Context, KeyValue,
    propagation::{Extractor, TextMapPropagator as _},
    trace::{Span as _, SpanBuilder, SpanKind, Status, TraceContextExt as _, TracerProvider as _},
};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig as _};
use opentelemetry_sdk::{
    Resource,
    propagation::TraceContextPropagator,
    trace::{Sampler, SdkTracer, SdkTracerProvider, TracerProviderBuilder},
};
use tonic::{
    Code, Request,
    metadata::{KeyRef, MetadataMap},
};
use tracing::warn;

use crate::{limits, rpc::Rpc};

/// Where traces go, and which calls are traced. The program makes it of its flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tracing {
    /// `host:port` of a collector that speaks OTLP by gRPC, without TLS.
    pub address: String,
    /// By which people find the traces.
    pub service_name: String,
    /// Which of the members sends them; empty is not told.
    pub instance_id: String,
    /// Calls traced in each million whose clients do not say.
    pub samples_per_million: u32,
}

/// The collector's address is none.
#[derive(Debug, thiserror::Error)]
#[error("traces cannot be sent to {address:?}: {source}; name the collector as host:port")]
pub struct CollectorError {
    address: String,
    source: ExporterBuildError,
}

/// Traces calls.
pub struct Spans {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Spans {
    /// Sends spans from now on, a batch every few seconds. Connects with the runtime that it is called on, which has to go on
    /// until [`Self::end`] has returned.
    ///
    /// # Errors
    /// The address is none. A collector that does not answer is no error: its spans are dropped.
    pub fn to_collector(tracing: &Tracing) -> Result<Self, CollectorError> {
        let address = &tracing.address;
        let exporter =
            SpanExporter::builder().with_tonic().with_endpoint(format!("http://{address}")).build();
        let exporter = exporter.map_err(|source| CollectorError { address: address.clone(), source })?;
        Ok(Self::of(SdkTracerProvider::builder().with_batch_exporter(exporter), tracing))
    }

    fn of(provider: TracerProviderBuilder, tracing: &Tracing) -> Self {
        let mut resource = Resource::builder().with_service_name(tracing.service_name.clone());
        if !tracing.instance_id.is_empty() {
            let instance = KeyValue::new("service.instance.id", tracing.instance_id.clone());
            resource = resource.with_attribute(instance);
        }
        let share = f64::from(tracing.samples_per_million) / 1e6;
        let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(share)));
        let provider = provider.with_resource(resource.build()).with_sampler(sampler).build();
        let tracer = provider.tracer("kvnode");
        Self { provider, tracer }
    }

    /// Begins the trace of a call, if it is to be traced.
    pub fn begin<T: Any>(&self, rpc: Rpc, request: &Request<T>) -> Option<Arc<Trace>> {
        let headers = Headers(request.metadata());
        let client = TraceContextPropagator::new().extract_with_context(&Context::new(), &headers);
        let name = rpc.path().trim_start_matches('/');
        let attributes = [KeyValue::new("rpc.method", name), KeyValue::new("rpc.system.name", "grpc")];
        let span = SpanBuilder::from_name(name).with_kind(SpanKind::Server).with_attributes(attributes);
        let span = span.start_with_context(&self.tracer, &client);
        if !span.is_recording() {
            return None;
        }
        let call = client.with_span(span);
        let tracer = self.tracer.clone();
        let asked = asked::span(rpc, request.get_ref());
        let asked = asked.map(|span| call.with_span(span.start_with_context(&tracer, &call)));
        Some(Arc::new(Trace { call, asked, tracer }))
    }

    /// Sends what is left. Blocks for some seconds at most, while the runtime has to go on.
    pub fn end(&self) {
        let patience = Duration::from_secs(limits::LAST_SPANS_SECONDS);
        if let Err(error) = self.provider.shutdown_with_timeout(patience) {
            warn!(%error, "the last traces may not have reached their collector");
        }
    }
}

/// The metadata of a call, as the library reads it.
struct Headers<'a>(&'a MetadataMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        let text = |key| match key {
            KeyRef::Ascii(key) => Some(key.as_str()),
            KeyRef::Binary(_) => None,
        };
        self.0.keys().filter_map(text).collect()
    }
}

/// A call that is traced. Its spans end with it at the latest: a client may leave at any moment.
pub struct Trace {
    call: Context,
    /// What the call asks for; `None` where etcd has no span for that.
    asked: Option<Context>,
    tracer: SdkTracer,
}

impl Trace {
    /// Begins the span of one request of a stream. It ends when it is dropped.
    pub fn request<T: Any>(&self, rpc: Rpc, request: &T) -> Option<Context> {
        let span = asked::span(rpc, request)?;
        Some(self.call.with_span(span.start_with_context(&self.tracer, &self.call)))
    }

    /// Begins the span of a part of the work. It ends when it is dropped.
    pub fn part(&self, name: &'static str) -> Context {
        let parent = self.innermost();
        parent.with_span(SpanBuilder::from_name(name).start_with_context(&self.tracer, parent))
    }

    /// Adds what a write has waited for that was proposed at this moment, and applied as the entry at this index.
    pub fn applied(&self, proposed: Instant, index: RaftIndex, stages: &Stages) {
        let now = Now::read();
        let apply = stages.apply.of(index.0);
        let agreed = apply.map_or(now.instant, |stage| stage.began);
        let raft = self.past(self.innermost(), "raft", now.unix(proposed), now.unix(agreed));
        for (name, parent, stage) in
            [("disk", &raft, stages.disk.of(index.0)), ("apply", self.innermost(), apply)]
        {
            if let Some(Stage { began, took }) = stage {
                let began = now.unix(began);
                self.past(parent, name, began, began + took);
            }
        }
    }

    /// The call is answered.
    pub fn end(&self, code: Code, why: &str) {
        if let Some(asked) = &self.asked {
            asked.span().end();
        }
        let call = self.call.span();
        call.set_attribute(KeyValue::new("rpc.response.status_code", name_of(code)));
        if is_fault(code) {
            call.set_status(Status::error(why.to_owned()));
        }
        call.end();
    }

    fn innermost(&self) -> &Context {
        self.asked.as_ref().unwrap_or(&self.call)
    }

    /// Adds a span of something that is over.
    fn past(&self, parent: &Context, name: &'static str, began: SystemTime, ended: SystemTime) -> Context {
        let span = SpanBuilder::from_name(name).with_start_time(began);
        let mut span = span.start_with_context(&self.tracer, parent);
        span.end_with_timestamp(ended);
        parent.with_span(span)
    }
}

/// One moment by both clocks: spans have the time of day.
struct Now {
    instant: Instant,
    unix: SystemTime,
}

impl Now {
    fn read() -> Self {
        Self { instant: Instant::now(), unix: SystemTime::now() }
    }

    /// The time of day at a moment that is past.
    fn unix(&self, moment: Instant) -> SystemTime {
        let ago = self.instant.saturating_duration_since(moment);
        self.unix.checked_sub(ago).unwrap_or(self.unix)
    }
}

/// The name that gRPC's specification gives a code.
fn name_of(code: Code) -> String {
    let mut name = String::new();
    for letter in format!("{code:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

/// Whether a call failed by a fault of the server, and not by one of its client.
fn is_fault(code: Code) -> bool {
    matches!(
        code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    )
}
