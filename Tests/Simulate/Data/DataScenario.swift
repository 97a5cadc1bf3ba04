import CoreTypes
import DataCore

/// What a client does next.
enum DataStep {
    /// Looks at what some node has, which may be old.
    case inspect(DataQuery)
    /// Reads what is committed.
    case read(DataQuery)
    case commit(DataTransaction)
    case end
}

/// What a client finds or is told.
enum DataReply {
    case found([UInt8])
    case outcome(DataOutcome)
}

/// Something that clients do with exact data, and what must be true of it.
///
/// Times are microseconds of the simulated world.
protocol DataScenario: Sendable {
    /// A client begins; never with ``DataStep/end``.
    mutating func begin(_ client: Int, at now: Int64, _ random: inout SplitMix64) -> DataStep
    mutating func take(_ reply: DataReply, by client: Int, at now: Int64) -> DataStep

    /// Nobody knows whether the last commit of a client has happened, or will.
    mutating func giveUp(_ client: Int, at now: Int64)

    /// What can't be; `machine` has everything that was committed.
    func problem(_ machine: DataMachine) -> String?

    var coverage: [(name: String, count: Int)] { get }
    var digest: UInt64 { get }
}

extension DataKey {
    /// A key that surely is one.
    static func of(_ space: String, _ key: [UInt8] = []) -> DataKey {
        guard let key = DataKey(space, key) else { preconditionFailure("\(space) is too long") }
        return key
    }
}

/// Small numbers as rows and items have them.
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
    /// The rows that a client has found, by key.
    static func found(_ reply: [UInt8]) -> [DataKey: Row] {
        guard let page = try? self.rows(from: reply), page.isLast else { preconditionFailure("a page has all rows") }
        return Dictionary(uniqueKeysWithValues: page.elements.map { ($0.key, $0.row) })
    }

    /// The one row that a client has asked for.
    static func foundRow(_ reply: [UInt8]) -> Row? {
        do { return try self.row(from: reply) } catch { preconditionFailure("a row is what was asked for: \(error)") }
    }
}
