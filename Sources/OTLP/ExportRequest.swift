import PatinaCore
import PatinaTracing

/// Encodes OTLP's `ExportTraceServiceRequest`. The field numbers are those of `opentelemetry/proto/trace/v1/trace.proto`.
enum ExportRequest {
    private static let errorStatus: UInt64 = 2

    static func encode(_ spans: [SpanRecord], resource attributes: [String: String]) -> [UInt8] {
        var request = ByteWriter(capacity: 256 * spans.count)
        request.field(1) { resourceSpans in
            resourceSpans.field(1) { resource in
                for (key, value) in attributes.sorted(by: <) { resource.field(1) { write(key, .text(value), to: &$0) } }
            }
            resourceSpans.field(2) { scopeSpans in
                scopeSpans.field(1) { scope in scope.field(1, text: "patina") }
                for span in spans { scopeSpans.field(2) { write(span, to: &$0) } }
            }
        }
        return request.bytes
    }

    private static func write(_ span: SpanRecord, to writer: inout ByteWriter) {
        // IDs are big endian, and the writer is little endian.
        writer.field(1) { traceID in
            traceID.write(span.context.traceHigh.byteSwapped)
            traceID.write(span.context.traceLow.byteSwapped)
        }
        writer.field(2) { $0.write(span.context.spanID.byteSwapped) }
        if !span.context.state.isEmpty { writer.field(3, text: span.context.state) }
        if let parent = span.parentID { writer.field(4) { $0.write(parent.byteSwapped) } }
        writer.field(5, text: span.name)
        writer.field(6, varint: span.kind.rawValue)
        writer.field(7, fixed64: UInt64(clamping: span.start))
        writer.field(8, fixed64: UInt64(clamping: span.start) + UInt64(span.duration.nanoseconds))
        for (key, value) in span.attributes { writer.field(9) { write(key, value, to: &$0) } }
        guard let errorType = span.errorType else { return }
        writer.field(9) { write("error.type", .text(errorType), to: &$0) }
        writer.field(15) { status in status.field(3, varint: errorStatus) }
    }

    private static func write(_ key: String, _ value: SpanRecord.Attribute, to writer: inout ByteWriter) {
        writer.field(1, text: key)
        writer.field(2) { anyValue in
            switch value {
            case .text(let text): anyValue.field(1, text: text)
            case .integer(let number): anyValue.field(3, varint: UInt64(bitPattern: number))
            }
        }
    }
}
