internal import FluentSyntax

/// A fast path for a reduce function that does nothing but emit one record under its group key, built from the key, the
/// aggregates and the window bounds.
///
/// Such records are written as JSON without running the virtual machine. Anything else, such as a sum that overflows,
/// falls back to the virtual machine, which reports any errors.
struct RecordTemplate: Sendable {
    /// The source of a field's value.
    enum Source: Hashable {
        case group
        /// An element of the group key, if it is a list.
        case element(Int)
        /// The result of an aggregate.
        case column(Int)
        case windowStart
        case windowEnd
        case pane
    }

    /// A field's value and the constant JSON text that precedes it.
    struct Part: Hashable {
        let prefixStart: Int
        let prefixCount: Int
        let source: Source
    }

    let parts: [Part]

    /// The prefixes of all parts, followed by the suffix after the last value.
    let text: [UInt8]
    let suffixStart: Int

    /// Creates a template, or returns nil if the reduce function is too complex for this fast path.
    init?(_ reduce: Closure) {
        let lambda = reduce.lambda
        guard reduce.captured.isEmpty, let group = lambda.parameters.first,
            case .builtin(.emit, let emitted) = lambda.body.kind, case .variable(group) = emitted[0].kind,
            case .map(let entries) = emitted[1].kind, !entries.isEmpty
        else { return nil }
        var names: [String] = []
        var parts: [Part] = []
        var text = ByteBuffer()
        for entry in entries {
            guard case .constant(.keyword(let name)) = entry.key.kind, !names.contains(name),
                let source = Self.source(entry.value, lambda.parameters)
            else { return nil }
            let start = text.count
            text.append(names.isEmpty ? "{" : ",")
            text.append(json: name)
            text.append(":")
            names.append(name)
            parts.append(Part(prefixStart: start, prefixCount: text.count - start, source: source))
        }
        self.suffixStart = text.count
        text.append("}")
        self.parts = parts
        self.text = text.bytes.array
    }

    private static func source(_ value: Expression, _ parameters: [Variable]) -> Source? {
        switch value.kind {
        case .variable(let variable):
            guard let index = parameters.firstIndex(of: variable) else { return nil }
            return index == 0 ? .group : .column(index - 1)
        case .builtin(.nth, let arguments):
            guard arguments.count == 2, case .variable(parameters[0]) = arguments[0].kind,
                case .constant(.integer(let index)) = arguments[1].kind, (0..<Int64(Int32.max)).contains(index)
            else { return nil }
            return .element(Int(index))
        case .builtin(.windowStart, _): return .windowStart
        case .builtin(.windowEnd, _): return .windowEnd
        case .builtin(.pane, _): return .pane
        default: return nil
        }
    }
}

/// The formatted start and end of a window, which are the same for all of its keys.
struct WindowTexts: ~Copyable {
    private var window: FiredWindow?
    private(set) var start = ByteBuffer(capacity: 32)
    private(set) var end = ByteBuffer(capacity: 32)

    mutating func set(_ window: FiredWindow) {
        if let known = self.window, known.start == window.start, known.end == window.end { return }
        self.window = window
        self.start.removeAll()
        NumberText.append(window.start, to: &self.start)
        self.end.removeAll()
        NumberText.append(window.end, to: &self.end)
    }
}

extension RecordTemplate {
    /// An error that forces a fallback to the virtual machine.
    enum Obstacle: Error {
        case unwritable
    }

    /// Appends the output record for one group.
    ///
    /// - Throws: An error if part of the record cannot be written. The caller must then discard the partial output.
    func append(
        group: Value,
        window: FiredWindow,
        texts: borrowing WindowTexts,
        to buffer: inout ByteBuffer,
        column: (Int) throws -> Value
    ) throws {
        for part in self.parts {
            self.appendPrefix(of: part, to: &buffer)
            switch part.source {
            case .windowStart: buffer.append(texts.start.bytes)
            case .windowEnd: buffer.append(texts.end.bytes)
            case .pane: NumberText.append(window.pane, to: &buffer)
            case .group: try Self.append(group, to: &buffer)
            case .element(let index):
                guard group.has(.list), index < group.count else { throw Obstacle.unwritable }
                try Self.append(group.elements[index], to: &buffer)
            case .column(let index): try Self.append(try column(index), to: &buffer)
            }
        }
        self.appendSuffix(to: &buffer)
    }

    @inline(__always)
    private static func append(_ value: Value, to buffer: inout ByteBuffer) throws {
        if value.has(.integer) { return NumberText.append(value.integer, to: &buffer) }
        if value.has(.string), ValueJSON.appendPlain(value.text, to: &buffer) { return }
        var json = ValueJSON(.sink)
        // Field values are nested one level deep, inside the record's map.
        try json.append(value, to: &buffer, depth: 1)
    }

    /// Appends the constant JSON text that precedes the given field.
    func appendPrefix(of part: Part, to buffer: inout ByteBuffer) {
        self.append(part.prefixStart, part.prefixCount, to: &buffer)
    }

    /// Appends the constant JSON text that follows the last field.
    func appendSuffix(to buffer: inout ByteBuffer) {
        self.append(self.suffixStart, self.text.count - self.suffixStart, to: &buffer)
    }

    @inline(__always)
    private func append(_ start: Int, _ count: Int, to buffer: inout ByteBuffer) {
        unsafe self.text.withUnsafeBufferPointer { text in
            guard let base = text.baseAddress else { return }
            unsafe buffer.append(Bytes(start: base + start, count: count))
        }
    }
}
