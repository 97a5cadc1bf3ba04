package import ConnectorKit
internal import CoreTypes
internal import DataCore
package import DataService
internal import Engine
internal import FluentSyntax
internal import HTTPCalls
internal import JobPlan

/// A connector resolver that lets SQL read and write strongly consistent maps as tables.
package struct MapTables: ListingResolver {
    private let base: any ConnectorResolver
    private let maps: MapConnector

    /// Creates the resolver, which calls `open` when a statement first accesses a map.
    package init(_ base: any ConnectorResolver, open: @escaping @Sendable () throws -> any DataLog) {
        self.base = base
        self.maps = MapConnector(store: JobStore(open: open))
    }

    /// Creates the resolver for a worker process, which accesses the store through its node.
    package init(_ base: any ConnectorResolver, nodeDirectory: String?) {
        self.init(base) {
            guard nodeDirectory != nil else {
                throw StoreFailure("maps can be accessed only by cluster workers; omit --workers", isTransient: false)
            }
            return StoreRelay.parentStore(nodeDirectory: nodeDirectory, parameters: [:])
        }
    }

    package var factories: [any ConnectorFactory] { self.base.listed + [self.maps] }

    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> any Source {
        if let source = try self.maps.makeSource(call) { source } else { try self.base.makeSource(call) }
    }

    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        if let sink = try self.maps.makeSink(call) { sink } else { try self.base.makeSink(call) }
    }

    package func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> any StreamSink {
        if let sink = try self.maps.makeStreamSink(call) { sink } else { try self.base.makeStreamSink(call) }
    }
}

/// The connector of map tables.
private struct MapConnector: ConnectorFactory {
    let store: JobStore

    let declarations = [
        ConnectorDeclaration(
            StoreConnector.map.rawValue,
            as: [.batchSource, .streamSink],
            arguments: ArgumentsDeclaration("the name of a map", count: 1...1),
            options: [OptionDeclaration("timeout", .either([.integer(0...Int64.max), .text("a duration")]))]
        ).with(ConnectorTraits(.entries, sqlNames: ["map"]) { ($0.argumentOption, $0.hasUpserts) = ("name", true) })
    ]

    func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        try self.accepts(call, as: .batchSource) ? MapRows(call, in: self.store) : nil
    }

    func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        guard try self.accepts(call, as: .streamSink) else { return nil }
        throw ConnectorError(.user, retry: .never, "a batch query cannot write to a map; run it with --mode stream")
    }

    func makeStreamSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any StreamSink)? {
        guard try self.accepts(call, as: .streamSink) else { return nil }
        if let refusal = TrialRun.writeRefusal { throw call.error(refusal) }
        return StoreStreamSink(target: SinkTarget(.map, call, in: self.store))
    }
}

/// A source that reads a map's current entries as JSON lines.
///
/// Each object has a `key` field. If the entry's value is itself a map, its fields follow; otherwise, there is a
/// `value` field.
private struct MapRows: Source {
    private let name: String
    private let timeoutMilliseconds: Int64
    private let store: JobStore

    init(_ call: ConnectorSettings, in store: JobStore) {
        self.name = call.storeName
        self.timeoutMilliseconds = call.storeTimeoutMilliseconds
        self.store = store
    }

    var summary: String { "map \(self.name)" }

    func enumerateSplits(framing: Framing, targetBytes: Int64) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: self.summary, start: 0, end: nil, weightBytes: 0)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        let client = try ConnectorError.wrapping("read \(self.summary)") { () throws(StoreFailure) in
            try self.store.client(timeoutMilliseconds: self.timeoutMilliseconds)
        }
        return Reader(client, map: self.name)
    }

    /// A reader that requests one page of entries for each block.
    private final class Reader: SourceReader {
        private let client: StoreClient
        private let name: String
        private var last: DataKey?
        private var isAtEnd = false
        private var position: Int64 = 0

        /// The memory limit for the decoded form of one entry.
        private static let arenaBytesLimit = 256 << 20

        init(_ client: StoreClient, map name: String) {
            self.client = client
            self.name = name
        }

        func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
            block.reset()
            guard !self.isAtEnd else { return .end }
            let query = DataQuery.rows(space: DataKey.space(ofMap: self.name), prefix: [], after: self.last)
            let page = try ConnectorError.wrapping("read map \(self.name)") { () throws(StoreFailure) in
                try self.client.calling { calls throws(EvaluationError.Code) in
                    try calls.read(query) { try DataStore.rows(from: $0) }
                }
            }
            (self.last, self.isAtEnd) = (page.elements.last?.key, page.isLast || page.elements.isEmpty)
            var lines: [UInt8] = []
            for (key, row) in page.elements {
                let value = try self.json(row.value)
                lines += Array("{\"key\":".utf8) + (try self.json(Array(key.key)))
                if value.first != UInt8(ascii: "{") {
                    lines += Array(",\"value\":".utf8) + value + [UInt8(ascii: "}")]
                } else {
                    lines += (value.count > 2 ? [UInt8(ascii: ",")] : []) + value.dropFirst()
                }
                lines.append(UInt8(ascii: "\n"))
            }
            block.fill(with: lines)
            block.position = self.position
            self.position += Int64(lines.count)
            return lines.isEmpty ? .end : .block
        }

        private func json(_ encoded: [UInt8]) throws(ConnectorError) -> [UInt8] {
            var arena = Arena(limitBytes: Self.arenaBytesLimit)
            var buffer = ByteBuffer()
            var json = ValueJSON()
            json.namesFunctions = true
            do {
                try json.append(ValueCodec.decode(encoded, in: &arena), to: &buffer)
            } catch {
                throw ConnectorError(.user, retry: .never, "cannot read an entry of map \(self.name): \(error)")
            }
            return Array(buffer.bytes.string.utf8)
        }

        func close() {}
    }
}
