internal import ConnectorKit
package import Engine

/// A spill store that keeps runs in memory, counts live objects, and injects a chosen fault.
package final class InMemorySpillStore: SpillStore {
    /// The call that fails.
    ///
    /// Calls are counted from 1 across all runs.
    package enum Fault: Hashable, Sendable {
        case makingRun(call: Int)
        case appending(call: Int)
        case finishing(call: Int)
        case opening(call: Int)
        case reading(call: Int)
    }

    /// The number of calls of each kind.
    package struct Calls: Hashable, Sendable {
        package var runs = 0
        package var appends = 0
        package var finishes = 0
        package var readers = 0
        package var reads = 0

        /// The number of writers and runs that are still referenced.
        package var alive = 0

        package init() {}
    }

    fileprivate let made: FaultyCalls<Calls, Fault>

    package init(fault: Fault? = nil) {
        self.made = FaultyCalls(Calls(), fault: fault)
    }

    package var calls: Calls { self.made.metrics }

    package func makeRun() throws(SpillError) -> any SpillRunWriter {
        try self.made.count(\.runs) { .makingRun(call: $0) }
        return InMemoryRunWriter(space: InMemorySpillSpace(self))
    }
}

extension SpillError {
    /// The error for an injected fault.
    package static let injected = SpillError(.noSpace, "cannot spill: injected failure; change the test")
}

/// A token that a writer passes to its run, and that counts as live until both are released.
private final class InMemorySpillSpace: Sendable {
    let store: InMemorySpillStore

    init(_ store: InMemorySpillStore) {
        self.store = store
        store.made.change(\.alive, by: 1)
    }

    deinit {
        self.store.made.change(\.alive, by: -1)
    }
}

private final class InMemoryRunWriter: SpillRunWriter {
    private let space: InMemorySpillSpace
    private var blocks: [[UInt8]] = []

    init(space: InMemorySpillSpace) {
        self.space = space
    }

    func append(_ block: UnsafeRawBufferPointer) throws(SpillError) {
        precondition((1...SpillLimits.blockBytes).contains(block.count), "a spill block has between 1 byte and 1 MiB")
        try self.space.store.made.count(\.appends) { .appending(call: $0) }
        self.blocks.append(unsafe Array(block))
    }

    func finish() throws(SpillError) -> any SpillRun {
        try self.space.store.made.count(\.finishes) { .finishing(call: $0) }
        return InMemorySpillRun(space: self.space, blocks: self.blocks)
    }
}

/// A run of an ``InMemorySpillStore``, or a run of blocks supplied by a test.
package final class InMemorySpillRun: SpillRun {
    fileprivate let space: InMemorySpillSpace?
    package let blocks: [[UInt8]]

    package convenience init(_ blocks: [[UInt8]]) {
        self.init(space: nil, blocks: blocks)
    }

    fileprivate init(space: InMemorySpillSpace?, blocks: [[UInt8]]) {
        self.space = space
        self.blocks = blocks
    }

    package var storedBytes: Int64 { self.blocks.reduce(0) { $0 + Int64($1.count) } }

    package func makeReader() throws(SpillError) -> any SpillRunReader {
        try self.space?.store.made.count(\.readers) { .opening(call: $0) }
        return InMemoryRunReader(run: self)
    }
}

private final class InMemoryRunReader: SpillRunReader {
    private let run: InMemorySpillRun
    private var index = 0

    init(run: InMemorySpillRun) {
        self.run = run
    }

    func next(into block: SourceBlock) throws(SpillError) -> Bool {
        block.count = 0
        try self.run.space?.store.made.count(\.reads) { .reading(call: $0) }
        guard self.index < self.run.blocks.count else { return false }
        let bytes = self.run.blocks[self.index]
        block.grow(to: bytes.count, preserving: 0)
        unsafe UnsafeMutableRawBufferPointer(start: block.base, count: bytes.count).copyBytes(from: bytes)
        block.count = bytes.count
        self.index += 1
        return true
    }
}
