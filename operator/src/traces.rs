//! Spans of passes and of Jobs, sent to a collector by OTLP over gRPC. OpenTelemetry's own variables say where to
//! (`OTEL_EXPORTER_OTLP_ENDPOINT`), under which name and how many. Without that endpoint there are none.

use std::env;

use opentelemetry::trace::{TraceContextExt as _, TraceId, TracerProvider as _};
use opentelemetry_otlp::{ExporterBuildError, OTEL_EXPORTER_OTLP_ENDPOINT, SpanExporter};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{IdGenerator as _, RandomIdGenerator, SdkTracerProvider};
use tracing::level_filters::LevelFilter;
use tracing::{Span, Subscriber};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::registry::LookupSpan;

use crate::limits;

/// The ID by which log lines name a span: that of its trace, or a random one of the same form if there are no traces.
pub fn id(span: &Span) -> TraceId {
    let traced = span.context().span().span_context().trace_id();
    if traced == TraceId::INVALID { RandomIdGenerator::default().new_trace_id() } else { traced }
}

/// Sends spans until the process ends.
pub struct Traces(SdkTracerProvider);

impl Traces {
    /// Begins, if the environment names a collector. Connects with the runtime that it is called on.
    pub fn begin() -> Option<Self> {
        env::var_os(OTEL_EXPORTER_OTLP_ENDPOINT).filter(|endpoint| !endpoint.is_empty())?;
        // Logging begins only after this.
        let refused = |error: ExporterBuildError| {
            eprintln!("{OTEL_EXPORTER_OTLP_ENDPOINT}: {error}; no traces are sent");
        };
        let exporter = SpanExporter::builder().with_tonic().build().map_err(refused).ok()?;
        let name = env::var("OTEL_SERVICE_NAME").unwrap_or_else(|_| "kvnode-operator".to_owned());
        let resource = Resource::builder().with_service_name(name).build();
        Some(Self(SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build()))
    }

    /// Makes spans of the operator's own. Those of the libraries below would be about sending spans, too, without end.
    pub fn layer<S>(&self) -> impl Layer<S> + use<S>
    where
        S: Subscriber + for<'span> LookupSpan<'span>,
    {
        let own = Targets::new().with_target("operator", LevelFilter::INFO);
        tracing_opentelemetry::layer().with_tracer(self.0.tracer("operator")).with_filter(own)
    }

    /// Sends what is left. Blocks, while the runtime has to go on.
    pub fn end(&self) {
        if let Err(error) = self.0.shutdown_with_timeout(limits::SHUTDOWN_GRACE) {
            tracing::warn!(%error, "the last traces may not have reached their collector");
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::Registry;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn a_span_that_is_traced_is_named_by_its_trace() {
        let traces = Traces(SdkTracerProvider::builder().build());
        tracing::subscriber::with_default(Registry::default().with(Some(traces.layer())), || {
            let pass = tracing::info_span!("pass");
            let step = pass.in_scope(|| tracing::info_span!("step"));
            assert_eq!(id(&pass), id(&step));
            assert_ne!(id(&pass), id(&tracing::info_span!("pass")));
        });
    }
}
