internal import DataCore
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

    /// A hash of a call, used during replay to detect that a run has diverged from the previous run.
    struct Fingerprint {
        /// The hash of the call's position and arguments.
        fileprivate var hash: UInt32

        /// The hash of the call's text and arguments, which survives other edits; the records of 0.6.0 lack it.
        fileprivate var textHash: UInt32?

        /// Whether the call only reads or assigns a value, so that an edited program may make it again.
        var isRepeatable: Bool = false

        /// Computes the FNV-1a hashes of a call and its serialisable arguments.
        init(_ arguments: [Value], at range: SourceRange, in source: SourceFile) {
            var buffer = ByteBuffer(capacity: 128)
            for argument in arguments { try? ValueCodec.encode(argument, into: &buffer) }
            let bytes: [UInt8] = buffer.bytes.array
            let mix = { (hash: UInt32, byte: UInt8) -> UInt32 in (hash ^ UInt32(byte)) &* 16_777_619 }
            let seed = 2_166_136_261 ^ UInt32(truncatingIfNeeded: range.start)
            self.hash = bytes.reduce(seed &* 16_777_619, mix)
            let text = source.bytes.prefix(range.end).dropFirst(range.start).lazy.filter { $0 > UInt8(ascii: " ") }
            self.textHash = bytes.reduce(text.reduce(2_166_136_261, mix), mix)
        }

        fileprivate init(hash: UInt32, textHash: UInt32?) { (self.hash, self.textHash) = (hash, textHash) }

        /// The fingerprint that marks the end of a transaction.
        static let end = Fingerprint(hash: 0, textHash: 0)

        /// Returns whether this recorded call is the given one.
        func matches(_ call: Fingerprint) -> Bool {
            self.textHash == nil ? self.hash == call.hash : self.textHash == call.textHash
        }
    }

    private enum Tag: UInt8 { case value, lastArgument, invalidArgument, typeMismatch, otherFailure, unavailable, call }

    private(set) var call: Fingerprint
    let outcome: Outcome

    init(_ call: Fingerprint, _ outcome: Outcome) { (self.call, self.outcome) = (call, outcome) }

    var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.call.hash)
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
        writer.write(self.call.textHash ?? 0)
        writer.write(self.call.isRepeatable)
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.call = Fingerprint(hash: try reader.read(), textHash: nil)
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
        self.call.textHash = try? reader.read(UInt32.self)
        self.call.isRepeatable = (try? reader.readFlag()) ?? true
    }

    /// Returns the records that an edited program must replay, which end with the last call that is not repeatable.
    static func binding(_ notes: [ProgramJournal.Note]) -> [[UInt8]] {
        let last: Int? = notes.lastIndex { (try? CallNote($0.content))?.call.isRepeatable == false }
        return notes.prefix(last.map { $0 + 1 } ?? 0).map(\.content)
    }
}

extension Builtin {
    /// Whether a second call has no further effect.
    var isRepeatable: Bool {
        !self.effects.contains(.writes) || [.putEntry, .removeEntry, .addMember, .httpGet].contains(self)
    }
}
