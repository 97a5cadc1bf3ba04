package import ConnectorKit
internal import JobPlan

/// A scanner that finds record boundaries in a CSV file that is divided into splits.
package struct TableParts: Sendable {
    private let dialect: CSVDialect
    private let required: [String]

    /// Creates an instance for the given decode step, or returns nil if the format is not CSV.
    init?(_ step: DecodeStep) {
        guard case .csv(let dialect) = step.format else { return nil }
        let fields = dialect.hasHeader ? step.fields ?? [] : []
        self.init(dialect, required: dialect.requiredNames + fields.filter { !$0.isOptional }.map(\.name))
    }

    init(_ dialect: CSVDialect, required: [String]) {
        self.dialect = dialect
        self.required = required
    }

    /// Returns the given splits, removing the end offset from any split that covers an entire file.
    ///
    /// This is needed because the decompressed content of a file can be longer than the file itself.
    package static func withWholeTables(_ splits: [Split]) -> [Split] {
        var counts: [String: Int] = [:]
        for split in splits { counts[split.resource, default: 0] += 1 }
        return splits.map { split in
            guard split.start == 0, counts[split.resource] == 1 else { return split }
            return Split(
                id: split.id,
                resource: split.resource,
                start: 0,
                end: nil,
                weightBytes: split.weightBytes
            ).with(version: split.version)
        }
    }

    /// The CSV syntax of a file, and the offset of its first record after the header.
    package struct Beginning: Sendable {
        package let syntax: CSVSyntax

        /// The offset of the first record, or nil if the header does not end in the first block.
        ///
        /// In that case the resource cannot be divided into splits.
        package let firstRecord: Int64?
    }

    /// Determines the syntax and first record from the first block of a resource.
    package func beginning(in block: SourceBlock, place: SplitPlace? = nil) -> Beginning {
        let start = unsafe UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self))
        let bytes = unsafe Bytes(start: start, count: block.count)
        let placeNames = place?.fieldNames ?? []
        let layout = CSVLayout(self.dialect, names: self.required.filter { !placeNames.contains($0) }, of: bytes)
        guard self.dialect.hasHeader else {
            return Beginning(syntax: layout.syntax, firstRecord: Int64(layout.start))
        }
        let survey = CSVSurvey(bytes, from: layout.start, layout.syntax, isWhole: false, limit: 1)
        let hasNames = survey.records.first.map { $0.end > $0.start && bytes[$0.end - 1] == layout.syntax.lineEnd }
        let end = survey.records.first.map { Int64($0.end) }
        return Beginning(syntax: layout.syntax, firstRecord: hasNames == true ? end : nil)
    }
}

extension CSVRecordStarts {
    /// Calls ``scan(_:at:edge:)`` with a block from a source.
    package mutating func scan(_ block: SourceBlock, edge: Int64) -> Int64? {
        let start = unsafe UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self))
        return self.scan(unsafe Bytes(start: start, count: block.count), at: block.position, edge: edge)
    }
}
