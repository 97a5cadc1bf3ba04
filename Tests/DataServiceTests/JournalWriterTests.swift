import ClusterService
import DataCore
import FluentSyntax
import Locks
import Platform
import Testing

@testable import DataService

/// A log that gives scripted outcomes to its first commits, and passes all others to a real log.
private final class FaultyLog: DataLog {
    enum Fault {
        case refuse
        case full
        case fail(ClusterError)
        /// The transaction commits, but the caller gets an error.
        case loseReply(ClusterError)
    }

    let base: LocalDataLog
    private let faults: Mutex<[Fault]>

    init(_ faults: [Fault]) throws {
        self.base = try LocalDataLog()
        self.faults = Mutex(faults)
    }

    func commit(_ requests: [DataRequest]) {
        for request in requests {
            switch self.faults.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
            case nil: self.base.commit([request])
            case .refuse: request.give(.success(.unreadable))
            case .full: request.give(.success(.full))
            case .fail(let error): request.give(.failure(error))
            case .loseReply(let error):
                self.base.commit([DataRequest(request.transaction) { _ in request.give(.failure(error)) }])
            }
        }
    }

    func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        self.base.ask(query, give)
    }

    func add(_ follower: any DataFollower) {}
    func remove(_ follower: any DataFollower) {}
    func show(to follower: any DataFollower) {}
}

@Suite struct JournalWriterTests {
    private struct Outcome {
        let items: [UInt8]
        let warnings: [String]
        let pendingBytes: Int
    }

    /// Appends 1 and then 2 to a queue, in separate transactions.
    private static func write(_ faults: [FaultyLog.Fault], _ policy: JournalWriter.RefusalPolicy) throws -> Outcome {
        let log = try FaultyLog(faults)
        defer { log.base.close() }
        let warnings = Mutex<[String]>([])
        let writer = try JournalWriter(log, journal: ProgramJournal(client: 1), onRefusal: policy) { warning in
            warnings.withLock { $0.append("\(warning)") }
        }
        defer { writer.close() }
        let (queue, calls) = (try #require(DataKey(queue: "q")), DataCalls(log) { false })
        for item: UInt8 in [1, 2] {
            writer.enqueue([.append(queue, [item], milliseconds: 0)])
            try writer.flush(by: calls)
        }
        let items = try calls.read(.items(queue, after: 0)) { try DataStore.items(from: $0) }.elements
        return Outcome(
            items: items.flatMap(\.content),
            warnings: warnings.withLock { $0 },
            pendingBytes: writer.pendingBytes
        )
    }

    @Test func `a refused write is reported, and later writes continue`() throws {
        let outcome = try Self.write([.refuse], .skip)

        #expect(outcome.items == [2])
        #expect(outcome.warnings.map { $0.hasPrefix("discarded(operationCount: 1") } == [true])
        #expect(outcome.pendingBytes == 0)
    }

    @Test func `a refused write stops the writer of a program`() {
        #expect(throws: DataCalls.unreadable) { try Self.write([.refuse], .stop) }
    }

    @Test(arguments: [JournalWriter.RefusalPolicy.skip, .stop])
    func `a full store is reported once, and the write is retried`(policy: JournalWriter.RefusalPolicy) throws {
        let outcome = try Self.write([.full, .full], policy)

        #expect(outcome.items == [1, 2])
        #expect(outcome.warnings == ["storeFull"])
    }

    @Test func `a write by actors takes effect once after any cluster error`() throws {
        let outcome = try Self.write([.fail(.node("down")), .loseReply(.unknownOutcome), .fail(.node("down"))], .skip)

        #expect(outcome.items == [1, 2])
        #expect(outcome.warnings == [])
    }
}
