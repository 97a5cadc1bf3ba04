import APIClient
import ControlAPI
import CoreTypes

/// A human-readable trace with one line per span, indented under its parent, and a timeline bar.
struct TraceReport {
    private let trace: String
    private let children: [String: [TraceDocument.Span]]
    private let roots: [TraceDocument.Span]
    private let start: UInt64
    private let end: UInt64
    private let showsAll: Bool

    private static let timelineWidth = 24

    /// The number of leading and trailing child spans that are shown if there are too many to show all.
    private static let firstCount = 4
    private static let lastCount = 16

    /// The maximum nesting depth.
    ///
    /// A trace from another system may be arbitrarily deep.
    private static let depthLimit = 32

    init(_ document: TraceDocument, showsAll: Bool) {
        let known = Set(document.spans.map(\.id))
        self.trace = document.trace
        self.showsAll = showsAll
        // A span whose parent is in another system, or on a node that is no longer available, is shown as a root.
        self.roots = document.spans.filter { $0.parent.map { !known.contains($0) } ?? true }
        self.children = Dictionary(grouping: document.spans.filter { $0.parent != nil }) { $0.parent ?? "" }
        self.start = document.spans.map(\.start).min() ?? 0
        self.end = document.spans.map { max($0.end ?? $0.start, $0.start) }.max() ?? 0
    }

    func text(of job: String) -> String {
        guard !self.roots.isEmpty else {
            return "trace \(self.trace) of \(job): no spans were found on any node\n"
        }
        let rows = self.rows(of: self.roots, depth: 0)
        let title = "trace \(self.trace) of \(job), \(Self.duration(self.end - self.start))\n"
        return title + TextTable.text([["START", "TOOK", "", "SPAN", "PROCESS", ""]] + rows)
    }

    private func rows(of spans: [TraceDocument.Span], depth: Int) -> [[String]] {
        let indentation = String(repeating: "  ", count: min(depth, Self.depthLimit))
        let hiddenCount = self.showsAll ? 0 : max(0, spans.count - Self.firstCount - Self.lastCount)
        var rows: [[String]] = []
        for (index, span) in spans.enumerated() {
            if hiddenCount > 0, index == Self.firstCount {
                rows.append(["", "", "", "\(indentation)… \(hiddenCount) more; use --all to show them", "", ""])
            }
            guard hiddenCount == 0 || !(Self.firstCount..<Self.firstCount + hiddenCount).contains(index) else {
                continue
            }
            rows.append(self.row(span, indentation))
            if depth < Self.depthLimit { rows += self.rows(of: self.children[span.id] ?? [], depth: depth + 1) }
        }
        return rows
    }

    private func row(_ span: TraceDocument.Span, _ indentation: String) -> [String] {
        let took = span.end.map { Self.duration($0 - min($0, span.start)) } ?? "running"
        return [
            Self.duration(span.start - self.start), took, self.timeline(span), indentation + span.name, span.place,
            Self.detail(span),
        ]
    }

    /// Returns a span's failure message and its Weir attributes, with the `weir.` prefix removed from their names.
    private static func detail(_ span: TraceDocument.Span) -> String {
        let facts = span.attributes.sorted { $0.key < $1.key }.compactMap { name, value in
            name.hasPrefix("weir.") ? "\(name.dropFirst(5).replacing(".", with: " ")) \(value)" : nil
        }
        let failure = span.failure.map { ["failed: \($0.split(separator: "\n").first ?? "")"] } ?? []
        return (failure + facts).joined(separator: ", ")
    }

    private func timeline(_ span: TraceDocument.Span) -> String {
        let whole = Double(max(1, self.end - self.start))
        let place: (UInt64) -> Int = { time in
            Int(Double(time - self.start) / whole * Double(Self.timelineWidth))
        }
        let first = min(place(span.start), Self.timelineWidth - 1)
        let last = max(first + 1, min(place(max(span.end ?? self.end, span.start)), Self.timelineWidth))
        return "|" + String(repeating: " ", count: first)
            + String(repeating: span.end == nil ? ">" : "=", count: last - first)
            + String(repeating: " ", count: Self.timelineWidth - last) + "|"
    }

    private static func duration(_ microseconds: UInt64) -> String {
        Quantity.duration(.microseconds(Int64(clamping: microseconds)))
    }
}
