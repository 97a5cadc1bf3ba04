package import ConnectorKit
package import Engine
internal import Locks
internal import Platform
package import WireFormat

/// A multithreaded scan of CSV splits that collects the information needed to infer column types.
package struct TableScan: Sendable {
    private final class Progress: Sendable {
        let next = Atomic<Int>(0)
        let evidence = Mutex(TableEvidence())
        let failure = Mutex<ConnectorError?>(nil)
    }

    static let blockBytes = 256 << 10

    private let source: any Source
    private let inspection: CSVInspection
    private let threadCount: Int
    package let isCancelled: @Sendable () -> Bool

    package init(
        _ source: any Source,
        _ inspection: CSVInspection,
        threadCount: Int,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        self.source = DividedTables(source, inspection.parts)
        self.inspection = inspection
        self.threadCount = threadCount
        self.isCancelled = isCancelled
    }

    package static var cancellation: ConnectorError {
        ConnectorError(.external, retry: .never, "the job was cancelled while column types were being inferred")
    }

    /// Reads the splits completely, and throws if one cannot be read or the scan is cancelled.
    package func evidence(of splits: [Split]) throws(ConnectorError) -> TableEvidence {
        let progress = Progress()
        let work: @Sendable (Int) -> Void = { _ in self.work(on: splits, progress) }
        let helperCount = min(self.threadCount, splits.count) - 1
        // If no thread can be started, the current thread reads all splits.
        let helpers = helperCount > 0 ? SubtaskThreads(count: helperCount, name: "weir-infer", isPinned: false) : nil
        try? helpers?.start(work)
        work(0)
        helpers?.join()
        if let failure = progress.failure.withLock({ $0 }) { throw failure }
        return progress.evidence.withLock { $0 }
    }

    private func work(on splits: [Split], _ progress: Progress) {
        let block = SourceBlock(capacity: Self.blockBytes)
        var evidence = TableEvidence()
        let (readAhead, outer) = (ReadAhead(), ConnectorCaller.current)
        let caller = ConnectorCaller(warn: outer?.warn) { self.isCancelled() || outer?.isCancelled() == true }
        do throws(ConnectorError) {
            while case let index = progress.next.add(1, ordering: .relaxed).oldValue, index < splits.count {
                // The threads share the bytes of the splits that several of them expect.
                readAhead.expect(splits[index...])
                let read = { () throws(ConnectorError) in try self.evidence(of: splits[index], block) }
                evidence.merge(try caller.run { () throws(ConnectorError) in try readAhead.run(read) })
            }
        } catch {
            progress.next.store(splits.count, ordering: .relaxed)
            progress.failure.withLock { $0 = $0 ?? error }
        }
        progress.evidence.withLock { $0.merge(evidence) }
    }

    private func evidence(of split: Split, _ block: SourceBlock) throws(ConnectorError) -> TableEvidence {
        let reader = try self.source.makeReader(for: split, framing: .stream)
        defer { reader.close() }
        var collector = CSVInspection.Collector(self.inspection, split: split, place: self.source.place(of: split))
        while try reader.poll(into: block) == .block, collector.add(block) {
            if self.isCancelled() { throw Self.cancellation }
        }
        return collector.finish(isAtEnd: true)
    }
}

/// The settings that another node needs to scan files in the same way.
package struct InspectionRequest: Hashable, Sendable {
    package let inspection: CSVInspection
    private let encoding: String?
    private let readsFolders: Bool

    init(_ inspection: CSVInspection, of call: ConnectorSettings?) {
        self.inspection = inspection
        self.encoding = call?.text("encoding")
        self.readsFolders = call?.boolean("folders") ?? false
    }

    /// Returns the given file source settings with this request's record format options applied.
    package func applied(to call: ConnectorSettings) -> ConnectorSettings {
        var options = call.options
        options["encoding"] = self.encoding.map { .string($0) }
        options["folders"] = .boolean(self.readsFolders)
        return ConnectorSettings(name: call.name, arguments: call.arguments, options: options)
    }

    package func write(to writer: inout MessageWriter) {
        self.inspection.write(to: &writer)
        writer.write(self.encoding) { name, writer in writer.write(name) }
        writer.write(self.readsFolders)
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        self.inspection = try CSVInspection(from: &reader)
        self.encoding = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        self.readsFolders = try reader.readFlag()
    }
}

/// A scanner of files that may be on other nodes.
package protocol SpreadScanner: Sendable {
    /// Scans each split on a node that can access it.
    ///
    /// `local` scans the splits that this node can access.
    ///
    /// If a node does not support scanning, the method passes a warning to `note` and returns nil.
    func evidence(
        of splits: [Split],
        _ request: InspectionRequest,
        local: TableScan,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> TableEvidence?
}
