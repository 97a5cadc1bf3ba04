import CoreTypes
import DataCore

/// The next action of a client.
enum DataStep {
    /// Reads the possibly stale state of some node.
    case inspect(DataQuery)
    /// Reads the committed state.
    case read(DataQuery)
    case commit(DataTransaction)
    case end
}

/// The result of a client's read or commit.
enum DataReply {
    case found([UInt8])
    case outcome(DataOutcome)
}

/// A client workload for the transactional store, with the invariants that must hold for it.
///
/// Times are in simulated microseconds.
protocol DataScenario: Sendable {
    /// Starts an operation for a client.
    ///
    /// The result is never ``DataStep/end``.
    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep
    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep

    /// Records that the outcome of the client's last commit is unknown.
    ///
    /// It may still take effect.
    mutating func giveUp(_ client: Int, at now: Int64)

    /// Returns a violated invariant, if there is one.
    ///
    /// `machine` has applied everything that was committed.
    func problem(_ machine: DataMachine) -> String?

    var coverage: [(name: String, count: Int)] { get }
    var digest: UInt64 { get }
}

extension DataKey {
    /// Returns a key that is known to be valid.
    static func of(_ space: String, _ key: [UInt8] = []) -> DataKey {
        guard let key = DataKey(space, key) else { preconditionFailure("\(space) is too long") }
        return key
    }
}

/// The encoding of small numbers in rows and items.
extension [UInt8] {
    init(numbers: [Int64]) {
        self = numbers.flatMap { number in
            (0..<4).map { UInt8(truncatingIfNeeded: number >> Int64(8 * $0)) }
        }
    }

    var numbers: [Int64] {
        stride(from: 0, to: self.count, by: 4).map { start in
            Int64((0..<4).reduce(Int32(0)) { $0 | Int32(truncatingIfNeeded: Int(self[start + $1]) << (8 * $1)) })
        }
    }
}

extension DataStore {
    /// Decodes the rows of a reply, by key.
    static func found(_ reply: [UInt8]) -> [DataKey: Row] {
        guard let page = try? self.rows(from: reply), page.isLast else {
            preconditionFailure("all rows must fit in one page")
        }
        return Dictionary(uniqueKeysWithValues: page.elements.map { ($0.key, $0.row) })
    }

    /// Decodes the single row of a reply.
    static func foundRow(_ reply: [UInt8]) -> Row? {
        do { return try self.row(from: reply) } catch { preconditionFailure("the reply must be a row: \(error)") }
    }
}
