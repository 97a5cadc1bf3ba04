internal import ConnectorKit
internal import Engine
internal import Platform

/// A stream extension that has its own directory for spilled data.
package protocol SpillingExtension {
    var spillDirectory: String { get }
}

extension StreamSources {
    /// The indexes of the transactional sources, by group.
    package var transactionalGroups: [[Int]] {
        let names = self.parts.map { $0.source.capabilities.transactions?.group }
        return Set(names.compactMap(\.self)).sorted().map { name in names.indices.filter { names[$0] == name } }
    }

    /// The size of the logs that external systems retain for the stream, or nil if none reports it.
    package var retainedLogBytes: Int64? {
        let sizes = self.transactionalGroups.compactMap { self.members($0)[0].retainedBytes }
        return sizes.isEmpty ? nil : sizes.reduce(0, +)
    }

    /// Returns whether a transactional source had delivered its snapshot at the positions of a checkpoint.
    package func hasReadSnapshot(at known: [String: Int64]) -> Bool {
        self.transactionalGroups.joined().contains { self.splits(of: $0, in: known).contains { $0.position > 0 } }
    }

    fileprivate func members(_ group: [Int]) -> [any TransactionalSource] {
        group.compactMap { self.parts[$0].source.capabilities.transactions }
    }

    /// Returns the split of each transactional source, by the index of the source.
    func transactionalSplits(known: [String: Int64], owner: String?) throws(ConnectorError) -> [Int: StreamSplit] {
        var found: [Int: StreamSplit] = [:]
        for group in self.transactionalGroups {
            let (members, restored) = (self.members(group), group.map { self.splits(of: $0, in: known) })
            let splits = try members[0].discoverSplits(of: members, known: restored, owner: owner)
            found.merge(zip(group, splits)) { $1 }
        }
        return found
    }
}

extension StreamWorker {
    /// Creates one subtask's readers of the transactional sources, by the index of the source.
    func makeTransactionalReaders(_ subtask: Int) -> [Int: any TransactionalReader] {
        let (sources, wakeup) = (self.endpoints.sources, self.wakeup(subtask))
        let directory =
            (self.stream.external as? any SpillingExtension)?.spillDirectory ?? self.endpoints.cold?.directory
        var readers: [Int: any TransactionalReader] = [:]
        for group in sources.transactionalGroups {
            let members = sources.members(group)
            let made = members[0].makeReaders(of: members, scratchDirectory: directory) { wakeup.signal() }
            readers.merge(zip(group, made)) { $1 }
        }
        return readers
    }
}
