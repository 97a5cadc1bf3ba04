package import ConnectorKit
package import Engine
package import JobPlan
internal import ObjectStorage

/// The source of one lookup table.
package struct TableSource: Sendable {
    private enum Origin {
        case records(RecordTable)
        case map(@Sendable (_ bytesLimit: Int64) -> any LiveTable)
    }

    /// The kind of job that reads a table.
    package enum Use: Sendable {
        case batch
        /// A stream that ends, and therefore sees one state of its tables.
        case boundedStream
        case following
    }

    private let origin: Origin

    package init(
        _ definition: TableDefinition,
        source: any Source,
        warnings: DataWarnings? = nil,
        isDatabase: Bool = false,
        skipsErrors: Bool = false
    ) {
        self.origin = .records(
            RecordTable(
                definition: definition,
                source: source,
                warnings: warnings,
                isDatabase: isDatabase,
                skipsErrors: skipsErrors
            )
        )
    }

    /// Creates a source for a distributed map.
    ///
    /// The closure receives the size limit of the map's cache.
    package init(map: @escaping @Sendable (_ bytesLimit: Int64) -> any LiveTable) { self.origin = .map(map) }

    /// Whether the table has a memory limit of its own.
    var hasOwnLimit: Bool {
        if case .records(let table) = self.origin { table.definition.memoryBytes != nil } else { false }
    }

    /// The name of the table's input if it is in an object store.
    package var remoteSummary: String? {
        guard case .records(let table) = self.origin, ObjectURL(table.source.summary) != nil else { return nil }
        return table.source.summary
    }

    /// Loads all tables, blocking on I/O.
    ///
    /// `bytesLimit` applies to each table that has no limit of its own. The method throws if a source cannot be read or
    /// contains data that is invalid for a table, and the message gives the location.
    ///
    /// If `use` is ``Use/following``, the tables stay current until they are released.
    package static func read(
        _ tables: [Self],
        bytesLimit: Int64,
        for use: Use = .batch
    ) throws(ConnectorError) -> [LookupTable] {
        var read: [LookupTable] = []
        for table in tables {
            switch table.origin {
            case .records(let records): read.append(try records.read(bytesLimit: bytesLimit, for: use))
            case .map(let open): read.append(LookupTable(open(bytesLimit)))
            }
        }
        return read
    }
}
