import FluentSyntax

extension Interpreter {
    func performConversion(_ call: BuiltinCall) throws(EvaluationError) -> ReferenceValue {
        switch call.builtin {
        case .parseJSON:
            guard let value = JSONReading.value(of: try call.text(0)) else {
                throw call.invalid("the text is not JSON")
            }
            return value
        case .toJSON:
            guard let text = JSONWriting.text(of: call[0]) else {
                throw call.mismatch("a JSON value", Self.firstWithoutJSON(call[0]))
            }
            return .string(text)
        case .parseTime:
            let text = try call.text(0).string
            let zone = try call.zone(2)
            let milliseconds = try call.pattern().map { $0.milliseconds(of: text, in: zone) }
            return (milliseconds ?? MomentReader.milliseconds(of: text, in: zone)).map { .integer($0) } ?? .nil
        case .formatTime:
            let milliseconds = try call.milliseconds()
            let pattern = try call.pattern() ?? TimePattern("yyyy-MM-dd'T'HH:mm:ss.SSSXXX")
            var rest = 0.0
            if case .float(let time) = call[0] { rest = min((time - Double(milliseconds)) * 1_000, 999).rounded() }
            guard let text = pattern?.text(of: milliseconds, microsecond: Int(rest), in: try call.zone(2)) else {
                throw call.invalid("the year is outside the range 0 to 9999")
            }
            return .string(text)
        default: return .integer(Self.hash(try call.key(call[0])))
        }
    }

    private static func firstWithoutJSON(_ value: ReferenceValue) -> ReferenceValue {
        let inner: [ReferenceValue] =
            switch value {
            case .list(let elements), .set(let elements): elements
            case .map(let entries): entries.map(\.value)
            default: []
            }
        return inner.first { JSONWriting.text(of: $0) == nil }.map(Self.firstWithoutJSON) ?? value
    }

    /// Hashes a key.
    ///
    /// Any function that gives equal keys equal hashes is sufficient, because programs may only compare hashes.
    private static func hash(_ value: ReferenceValue) -> Int64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in Self.canonical(value.normalisedAsKey).bytes {
            hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3
        }
        return Int64(hash >> 1)
    }

    /// Returns a text that is identical for values that are the same key.
    private static func canonical(_ value: ReferenceValue) -> Text {
        switch value {
        case .keyword(let text): Self.canonical(.string(text))
        case .list(let elements): Text(joining: [Text("[")] + elements.map(Self.canonical) + [Text("]")])
        case .set(let elements): Text(joining: [Text("<")] + Self.sorted(elements.map(Self.canonical)) + [Text(">")])
        case .map(let entries):
            Text(joining: [Text("map"), Self.canonical(.set(entries.map { .list([$0.key, $0.value]) }))])
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .function, .builtin, .regex:
            value.written
        }
    }

    private static func sorted(_ texts: [Text]) -> [Text] {
        texts.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
    }
}

extension BuiltinCall {
    /// Returns the pattern argument of `parse-time` or `format-time`, if there is one.
    fileprivate func pattern() throws(EvaluationError) -> TimePattern? {
        guard self.count > 1 else { return nil }
        if case .nil = self[1] { return nil }
        guard let pattern = TimePattern(try self.text(1).string) else {
            throw self.invalid("the pattern has no meaning")
        }
        return pattern
    }

    func zone(_ index: Int) throws(EvaluationError) -> ReferenceZone {
        guard self.count > index else { return .utc }
        if case .nil = self[index] { return .utc }
        guard let zone = ReferenceZone(try self.text(index).string) else {
            throw self.invalid("there is no such time zone")
        }
        return zone
    }
}
