internal import Engine
internal import FluentSyntax
internal import WireFormat

/// The result of a top-level call, as stored in a ``ProgramJournal``.
struct CallNote {
    enum Outcome {
        case value([UInt8])
        /// The result is the call's last argument (the default value passed to `get`), and that argument cannot be
        /// serialised.
        case lastArgument
        indirect case failure(EvaluationError.Code)

        init(_ value: Value) {
            var buffer = ByteBuffer(capacity: 32)
            self = (try? ValueCodec.encode(value, into: &buffer)) == nil ? .lastArgument : .value(buffer.bytes.array)
        }

        func value(_ arguments: [Value], in arena: inout Arena) throws(EvaluationError.Code) -> Value {
            switch self {
            case .value(let bytes): try ValueCodec.value(of: bytes, in: &arena)
            case .lastArgument: arguments.last ?? .nil
            case .failure(let code): throw code
            }
        }
    }

    private enum Tag: UInt8 { case value, lastArgument, invalidArgument, typeMismatch, otherFailure, unavailable, call }

    private(set) var call: CallFingerprint
    let outcome: Outcome

    init(_ call: CallFingerprint, _ outcome: Outcome) { (self.call, self.outcome) = (call, outcome) }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.call.position)
        let (tag, texts): (Tag, [String]) =
            switch self.outcome {
            case .value: (.value, [])
            case .lastArgument: (.lastArgument, [])
            case .failure(.invalidArgument(let operation, let reason)): (.invalidArgument, [operation, reason])
            case .failure(.typeMismatch(let operation, let expected, let found)):
                (.typeMismatch, [operation, expected, found])
            case .failure(.call(let failure)):
                (.call, [failure.kind.rawValue, failure.message, failure.retryAfterMilliseconds.map { "\($0)" } ?? ""])
            case .failure(.unavailable(let message)): (.unavailable, [message])
            case .failure(let code): (.otherFailure, [code.message])
            }
        writer.write(tag.rawValue)
        for text in texts { writer.write(text) }
        if case .value(let bytes) = self.outcome { writer.write(bytes) }
        self.call.content?.write(to: &writer)
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.call = CallFingerprint(position: try reader.read(), content: nil)
        switch Tag(rawValue: try reader.read()) {
        case .value: self.outcome = .value(try reader.readBytes())
        case .lastArgument: self.outcome = .lastArgument
        case .invalidArgument:
            self.outcome = .failure(.invalidArgument(operation: try reader.readText(), reason: try reader.readText()))
        case .typeMismatch:
            self.outcome = .failure(
                try .typeMismatch(operation: reader.readText(), expected: reader.readText(), found: reader.readText())
            )
        case .otherFailure: self.outcome = .failure(.host(message: try reader.readText()))
        case .call:
            let (kind, message, delay) = try (reader.readText(), reader.readText(), reader.readText())
            let failure = CallFailure(
                CallFailure.Kind(rawValue: kind) ?? .failed,
                message,
                retryAfterMilliseconds: Int64(delay)
            )
            self.outcome = .failure(.call(failure))
        case .unavailable: self.outcome = .failure(.unavailable(try reader.readText()))
        case nil: throw .invalid("a journal entry", offset: 4)
        }
        self.call.content = try? CallFingerprint.Content(from: &reader)
    }

    /// Returns the number of records before the last calls that have failed, or that belong to an open transaction.
    static func settledCount(of notes: [CallNote]) -> Int {
        let last: Int? = notes.lastIndex { note in
            if case .failure = note.outcome { false } else { note.call.content?.kind != .inTransaction }
        }
        return last.map { $0 + 1 } ?? 0
    }
}
