package import Columns

/// The error conditions that arise in a connection rather than in a query.
package enum SQLState: String, Sendable {
    case success = "00000"
    case warning = "01000"
    case connectionFailure = "08006"
    case protocolViolation = "08P01"
    case unsupported = "0A000"
    case numberOutOfRange = "22003"
    case timeOutOfRange = "22008"
    case invalidEncoding = "22021"
    case invalidValue = "22023"
    case invalidText = "22P02"
    case invalidBinary = "22P03"
    case activeTransaction = "25001"
    case readOnlyTransaction = "25006"
    case noTransaction = "25P01"
    case failedTransaction = "25P02"
    case idleTransaction = "25P03"
    case unknownStatement = "26000"
    case invalidAuthorisation = "28000"
    case invalidPassword = "28P01"
    case unknownPortal = "34000"
    case unknownSavepoint = "3B001"
    case unknownDatabase = "3D000"
    case syntax = "42601"
    case unknownColumn = "42703"
    case unknownSetting = "42704"
    case unknownParameter = "42P02"
    case duplicatePortal = "42P03"
    case duplicateStatement = "42P05"
    case tooManyConnections = "53300"
    case limitExceeded = "54000"
    case wrongState = "55000"
    case constantSetting = "55P02"
    case cancelled = "57014"
    case shutdown = "57P01"
    case idleSession = "57P05"
}

/// The limits of one connection.
package enum ProtocolLimits {
    /// The size of all messages before a login succeeds, and of each later one; more ends the connection.
    package static let loginBytes = 10_000
    package static let messageBytes = 16 << 20

    // A statement that exceeds one of the following limits fails.
    static let statements = 1_000
    static let portals = 16
    /// The size of the names, texts and parameters of all statements and portals.
    static let retainedBytes = 64 << 20
    static let columns = 1_664
    static let savepoints = 4_096
    static let changedSettings = 100
    static let settingBytes = 1_024

    /// The amount of output that is collected before it is sent.
    static let outputBytes = 64 << 10

    /// The size above which an empty buffer is freed.
    static let idleBufferBytes = 256 << 10
}

extension QueryError {
    package init(state: SQLState, _ message: String, help: String = "") {
        self.init(state.rawValue, message, help: help)
    }

    /// Returns an error that ends the connection.
    package static func fatal(_ state: SQLState, _ message: String, help: String = "") -> QueryError {
        QueryError(state.rawValue, message, help: help, cause: .readerGone)
    }

    static func malformed(_ reason: String) -> QueryError { .fatal(.protocolViolation, "invalid message: \(reason)") }

    static func tooMany(_ subject: String, _ limit: Int, help: String) -> QueryError {
        QueryError(state: .limitExceeded, "a connection can have at most \(limit) \(subject)", help: help)
    }

    var isFatal: Bool { self.cause == .readerGone && SQLState(rawValue: self.code) != nil }

    /// Returns this error with its position in an enclosing text, or without a position if `offset` is nil.
    func moved(by offset: Int?) -> QueryError {
        var error = self
        error.range = offset.flatMap { offset in self.range.map { $0.lowerBound + offset..<$0.upperBound + offset } }
        return error
    }
}
