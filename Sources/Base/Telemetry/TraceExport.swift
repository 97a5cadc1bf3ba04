internal import CoreTypes
internal import FoundationEssentials

/// The JSON encoding of an `ExportTraceServiceRequest`, which sends spans to a collector.
///
/// Source: OpenTelemetry Protocol 1.5, "OTLP/HTTP", and its protobuf definitions. IDs are hexadecimal, and 64-bit
/// numbers are strings.
package struct TraceExport: Encodable {
    private struct Value: Encodable {
        var stringValue: String?
        var intValue: String?
    }

    private struct Attribute: Encodable {
        let key: String
        let value: Value

        init(_ key: String, _ text: String) {
            self.key = key
            self.value = Value(stringValue: text)
        }

        init(_ key: String, _ value: RecordedSpan.Value) {
            self.key = key
            self.value =
                switch value {
                case .number(let number): Value(intValue: String(number))
                case .text(let text): Value(stringValue: text)
                }
        }
    }

    private struct Status: Encodable {
        let code: Int
        let message: String
    }

    private struct Span: Encodable {
        let traceId: String
        let spanId: String
        let parentSpanId: String?
        let name: String
        let kind: UInt8
        let startTimeUnixNano: String
        let endTimeUnixNano: String
        let attributes: [Attribute]
        let status: Status?

        init(_ span: RecordedSpan) {
            self.traceId = span.context.trace.text
            self.spanId = span.context.spanText
            self.parentSpanId = span.parent == 0 ? nil : span.parent.hexadecimal(digitCount: 16)
            self.name = span.name
            self.kind = span.kind.rawValue
            self.startTimeUnixNano = String(span.startedAt)
            self.endTimeUnixNano = String(span.endedAt ?? span.startedAt)
            self.attributes = span.attributes.sorted { $0.key < $1.key }.map { Attribute($0.key, $0.value) }
            // Status code 2 means an error.
            self.status = span.failure.map { Status(code: 2, message: $0) }
        }
    }

    private struct Scope: Encodable {
        let name = "weir"
    }

    private struct ScopeSpans: Encodable {
        let scope = Scope()
        let spans: [Span]
    }

    private struct Resource: Encodable {
        let attributes: [Attribute]
    }

    private struct ResourceSpans: Encodable {
        let resource: Resource
        let scopeSpans: [ScopeSpans]
    }

    private let resourceSpans: [ResourceSpans]

    /// Creates a request.
    ///
    /// `service` is the service name under which the collector shows the spans.
    package init(_ spans: [RecordedSpan], service: String) {
        let places = Dictionary(grouping: spans, by: \.place).sorted { $0.key < $1.key }
        self.resourceSpans = places.map { place, spans in
            ResourceSpans(
                resource: Resource(attributes: [
                    Attribute("service.name", service), Attribute("service.instance.id", place),
                ]),
                scopeSpans: [ScopeSpans(spans: spans.map { Span($0) })]
            )
        }
    }

    package var json: [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(self) else {
            preconditionFailure("encoding strings and numbers cannot fail")
        }
        return Array(data)
    }
}
