/// The numbers of records that a source or an operator has received, discarded and emitted.
///
/// They include the per-record steps between that operator and the next one.
package struct RecordCounts: Hashable, Sendable, Codable {
    package var received: Int64 = 0
    package var late: Int64 = 0
    package var rejected: Int64 = 0
    package var filtered: Int64 = 0

    /// The number of records that a join discarded because they had no match.
    package var unmatched: Int64 = 0

    /// The number of keys whose state was removed by a time to live.
    package var expired: Int64 = 0

    /// The number of records that were sent to later operators or written to a sink.
    package var emitted: Int64 = 0

    package init() {}

    /// The counts with their names, in the order of the status text and of the worker protocol.
    package static var fields: [(name: String, path: WritableKeyPath<RecordCounts, Int64>)] {
        [
            ("received", \.received), ("late", \.late), ("rejected", \.rejected), ("filtered", \.filtered),
            ("unmatched", \.unmatched), ("expired", \.expired), ("emitted", \.emitted),
        ]
    }

    package mutating func add(_ other: RecordCounts) {
        for (_, path) in Self.fields { self[keyPath: path] &+= other[keyPath: path] }
    }
}

/// A sink in the graph of a stream.
package struct SinkVertex: Hashable, Sendable, Codable {
    package let name: String

    /// The indices of the sources and operators whose output the sink receives.
    package let inputs: [Int]

    /// The text form, which consists of the inputs and the name.
    var text: String { self.inputs.map { "\($0)" }.joined(separator: ",") + " " + self.name }

    init(name: String, inputs: [Int]) { (self.name, self.inputs) = (name, inputs) }

    /// Parses the text form of a sink that follows `vertexCount` vertices, or returns nil if it is malformed.
    init?(parsing text: String, vertexCount: Int) {
        let parts = text.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else { return nil }
        let inputs = parts[0].split(separator: ",").compactMap { Int($0) }.filter { (0..<vertexCount).contains($0) }
        self.init(name: String(parts[1]), inputs: inputs)
    }
}

/// A source or an operator in the graph of a stream, with its record counts across all restarts.
package struct StreamVertex: Hashable, Sendable, Codable {
    package let name: String

    /// The indices of the earlier vertices whose output this one receives, of which a source has none.
    package let inputs: [Int]
    package let counts: RecordCounts

    package init(name: String, inputs: [Int], counts: RecordCounts) {
        (self.name, self.inputs, self.counts) = (name, inputs, counts)
    }

    /// The text form, which consists of the counts, the inputs and the name.
    var text: String {
        let lists = [RecordCounts.fields.map { "\(self.counts[keyPath: $0.path])" }, self.inputs.map { "\($0)" }]
        return (lists.map { $0.joined(separator: ",") } + [self.name]).joined(separator: " ")
    }

    /// Parses the text form of the vertex with the given index, or returns nil if it is malformed.
    init?(parsing text: String, at index: Int) {
        let parts = text.split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { return nil }
        var counts = RecordCounts()
        for (field, digits) in zip(RecordCounts.fields, parts[0].split(separator: ",")) {
            guard let count = Int64(digits) else { return nil }
            counts[keyPath: field.path] = count
        }
        let inputs = parts[1].split(separator: ",").compactMap { Int($0) }.filter { (0..<index).contains($0) }
        self.init(name: String(parts[2]), inputs: inputs, counts: counts)
    }
}
