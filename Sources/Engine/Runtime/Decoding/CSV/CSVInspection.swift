package import ConnectorKit
package import JobPlan
package import WireFormat

/// The settings for the preliminary scan that infers column types for a source with `:types 'infer`.
package struct CSVInspection: Hashable, Sendable {
    /// The job's CSV dialect, with all columns read as text.
    ///
    /// It requires the same columns as the job, so that the scan and the job detect the same header.
    private var dialect: CSVDialect

    /// Creates the settings for the given decode step, or returns nil if the step does not infer CSV types.
    package init?(_ step: DecodeStep) {
        guard case .csv(var dialect) = step.format, dialect.types == .inferred else { return nil }
        (dialect.types, dialect.skipsTotals) = (.text, dialect.skipsTotals == true)
        if dialect.hasHeader { dialect.requiredNames += (step.fields ?? []).filter { !$0.isOptional }.map(\.name) }
        self.dialect = dialect
    }

    package var parts: TableParts { TableParts(self.dialect, required: self.dialect.requiredNames) }

    package func schema(of evidence: TableEvidence) -> TableSchema {
        TableSchema(evidence, decimal: self.dialect.decimal)
    }

    package func write(to writer: inout MessageWriter) {
        let dialect = self.dialect
        writer.write(dialect.hasHeader)
        // Two flags share a byte, so that earlier versions can read the settings unless totals are skipped.
        writer.write(UInt8(dialect.allowsShortRows ? 1 : 0) | (dialect.skipsTotals == true ? 2 : 0))
        writer.write(dialect.quotes != false)
        for byte in [dialect.separator, dialect.escape, dialect.comment] {
            writer.write(byte) { byte, writer in writer.write(byte) }
        }
        writer.write(dialect.skippedLines) { count, writer in writer.write(UInt16(count)) }
        writer.write(dialect.requiredNames) { name, writer in writer.write(name) }
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let byte = { (reader: inout MessageReader) throws(MessageError) in try reader.read(UInt8.self) }
        var dialect = CSVDialect(hasHeader: try reader.readFlag())
        let flags: UInt8 = try byte(&reader)
        guard flags < 4 else { throw .invalid("the flags of a CSV dialect", offset: reader.position) }
        (dialect.allowsShortRows, dialect.skipsTotals) = (flags & 1 != 0, flags & 2 != 0)
        dialect.quotes = try reader.readFlag()
        dialect.separator = try reader.readOptional(byte)
        dialect.escape = try reader.readOptional(byte)
        dialect.comment = try reader.readOptional(byte)
        dialect.skippedLines = try reader.readOptional { reader throws(MessageError) in
            Int(try reader.read(UInt16.self))
        }
        dialect.requiredNames = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        self.dialect = dialect
    }

    /// A collector of column type statistics from the blocks of one split.
    ///
    /// Unreadable records and files are skipped, because the job reports them when it reads them.
    package struct Collector: ~Copyable {
        private var reader: CSVReader
        private var columns: [ColumnEvidence] = []
        private var hasFailed = false
        private let split: Split

        package init(_ inspection: CSVInspection, split: Split, place: SplitPlace?) {
            self.split = split
            self.reader = CSVReader(dialect: inspection.dialect, placeNames: place?.fieldNames ?? [])
            self.reader.beginResource()
        }

        /// Adds the records of the next block, and returns false if the rest of the split cannot be read.
        package mutating func add(_ block: SourceBlock) -> Bool {
            let start = unsafe UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self))
            let bytes = unsafe Bytes(start: start, count: block.count)
            do throws(CSVError) {
                try self.reader.begin(bytes, at: block.position, isHead: self.split.start > 0 && block.position == 0)
                while self.take(try self.reader.next()) {}
            } catch {
                self.hasFailed = true
            }
            return !self.hasFailed
        }

        /// Returns the collected column type statistics.
        ///
        /// `isAtEnd` indicates whether the last block of the split was added.
        package mutating func finish(isAtEnd: Bool) -> TableEvidence {
            if isAtEnd, !self.hasFailed, let step = try? self.reader.finishResource() { _ = self.take(step) }
            var evidence = TableEvidence()
            for (column, name) in zip(self.columns, self.reader.names(count: self.columns.count)) {
                evidence.add(column, named: name, separator: self.reader.separator)
            }
            return evidence
        }

        private mutating func take(_ step: CSVStep) -> Bool {
            if step == .record { self.reader.addCells(to: &self.columns, of: self.split.resource) }
            return step != .exhausted
        }
    }
}
