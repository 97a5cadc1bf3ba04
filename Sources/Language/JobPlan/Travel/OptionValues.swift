package import FluentSyntax
package import WireFormat

/// A codec that encodes a job's evaluated options for another process that has the program source.
///
/// A lambda is encoded as its source position and its captured values, and the receiver compiles it locally. Values
/// such as `(now)` or the results of an earlier job are therefore fixed at the time when the job was defined.
package struct OptionValues: Sendable {
    /// The maximum nesting depth, which is sufficient for any value or closure that the virtual machine allows.
    private static let depthLimit = 1_024

    private let index: LambdaIndex

    package init(_ index: LambdaIndex) {
        self.index = index
    }

    private enum Tag: UInt8 {
        case `nil`, boolean, integer, float, string, symbol, keyword, regex
        case list, map, set, builtin, function, connector
        case longInteger
    }

    // MARK: Writing

    /// Encodes option values.
    ///
    /// Throws if a function is not part of the program.
    package func encode(_ values: [String: Constant]) throws(MessageError) -> [UInt8] {
        var writer = MessageWriter()
        try self.write(values, to: &writer)
        return writer.bytes
    }

    private func write(_ values: [String: Constant], to writer: inout MessageWriter) throws(MessageError) {
        writer.write(UInt32(values.count))
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            writer.write(name)
            try self.write(value, to: &writer)
        }
    }

    private func write(_ constant: Constant, to writer: inout MessageWriter) throws(MessageError) {
        switch constant {
        case .nil: writer.write(Tag.nil.rawValue)
        case .boolean(let value):
            writer.write(Tag.boolean.rawValue)
            writer.write(value)
        case .integer(let value):
            writer.write(Tag.integer.rawValue)
            writer.write(value)
        case .float(let value):
            writer.write(Tag.float.rawValue)
            writer.write(value)
        case .string(let bytes):
            writer.write(Tag.string.rawValue)
            writer.write(bytes)
        case .longInteger(let digits): self.write(.longInteger, digits, to: &writer)
        case .symbol(let text): self.write(.symbol, text, to: &writer)
        case .keyword(let text): self.write(.keyword, text, to: &writer)
        case .regex(let text): self.write(.regex, text, to: &writer)
        case .list(let elements): try self.write(.list, elements, to: &writer)
        case .set(let elements): try self.write(.set, elements, to: &writer)
        case .map(let entries): try self.write(.map, entries.flatMap { [$0.key, $0.value] }, to: &writer)
        case .builtin(let builtin):
            writer.write(Tag.builtin.rawValue)
            writer.write(builtin.rawValue)
        case .function(let closure): try self.write(closure, to: &writer)
        case .connector(let call): try self.write(call, to: &writer)
        }
    }

    private func write(_ tag: Tag, _ text: String, to writer: inout MessageWriter) {
        writer.write(tag.rawValue)
        writer.write(text)
    }

    private func write(
        _ tag: Tag,
        _ elements: [Constant],
        to writer: inout MessageWriter
    ) throws(MessageError) {
        writer.write(tag.rawValue)
        writer.write(UInt32(elements.count))
        for element in elements { try self.write(element, to: &writer) }
    }

    private func write(_ closure: Closure, to writer: inout MessageWriter) throws(MessageError) {
        let place = LambdaIndex.Place(closure.lambda)
        guard self.index.lambda(at: place) != nil else { throw .invalid("a function", offset: writer.bytes.count) }
        writer.write(Tag.function.rawValue)
        self.write(place.range, to: &writer)
        writer.write(place.parameters) { id, writer in writer.write(Int64(id)) }
        writer.write(UInt32(closure.captured.count))
        for value in closure.captured { try self.write(value, to: &writer) }
        try self.write(closure.globals, to: &writer)
    }

    private func write(_ call: ConnectorCall, to writer: inout MessageWriter) throws(MessageError) {
        writer.write(Tag.connector.rawValue)
        writer.write(call.name)
        self.write(call.range, to: &writer)
        writer.write(UInt32(call.arguments.count))
        for argument in call.arguments { try self.write(argument, to: &writer) }
        writer.write(UInt32(call.options.count))
        for option in call.options {
            writer.write(option.name)
            try self.write(option.value, to: &writer)
        }
    }

    private func write(_ range: SourceRange, to writer: inout MessageWriter) {
        writer.write(Int64(range.start))
        writer.write(Int64(range.end))
    }

    // MARK: Reading

    /// Decodes option values.
    ///
    /// Throws if the bytes are malformed or belong to a different program.
    package func decode(_ bytes: [UInt8]) throws(MessageError) -> [String: Constant] {
        var reader = MessageReader(bytes)
        let values = try self.readValues(from: &reader, depth: 0)
        try reader.end()
        return values
    }

    private func readValues(from reader: inout MessageReader, depth: Int) throws(MessageError) -> [String: Constant] {
        let entries = try reader.readArray { reader throws(MessageError) in
            (try reader.readText(), try self.readConstant(from: &reader, depth: depth))
        }
        return Dictionary(entries) { $1 }
    }

    private func readConstant(from reader: inout MessageReader, depth: Int) throws(MessageError) -> Constant {
        guard depth < Self.depthLimit else { throw .nestedTooDeeply }
        guard let tag = Tag(rawValue: try reader.read()) else { throw .invalid("a value", offset: reader.position) }
        switch tag {
        case .nil: return .nil
        case .boolean: return .boolean(try reader.readFlag())
        case .integer: return .integer(try reader.read())
        case .longInteger: return .longInteger(try reader.readText())
        case .float: return .float(try reader.readDouble())
        case .string: return .string(try reader.readBytes())
        case .symbol: return .symbol(try reader.readText())
        case .keyword: return .keyword(try reader.readText())
        case .regex: return .regex(try reader.readText())
        case .list: return .list(try self.readConstants(from: &reader, depth: depth))
        case .set: return .set(try self.readConstants(from: &reader, depth: depth))
        case .map:
            let elements = try self.readConstants(from: &reader, depth: depth)
            guard elements.count.isMultiple(of: 2) else { throw .invalid("a map", offset: reader.position) }
            return .map(
                stride(from: 0, to: elements.count, by: 2).map { ConstantEntry(elements[$0], elements[$0 + 1]) }
            )
        case .builtin:
            guard let builtin = Builtin(rawValue: try reader.read()) else {
                throw .invalid("a builtin", offset: reader.position)
            }
            return .builtin(builtin)
        case .function: return .function(try self.readClosure(from: &reader, depth: depth))
        case .connector: return .connector(try self.readCall(from: &reader, depth: depth))
        }
    }

    private func readConstants(from reader: inout MessageReader, depth: Int) throws(MessageError) -> [Constant] {
        try reader.readArray { reader throws(MessageError) in try self.readConstant(from: &reader, depth: depth + 1) }
    }

    private func readClosure(from reader: inout MessageReader, depth: Int) throws(MessageError) -> Closure {
        let range = try self.readRange(from: &reader)
        let parameters = try reader.readArray { reader throws(MessageError) in Int(try reader.read(Int64.self)) }
        let captured = try self.readConstants(from: &reader, depth: depth)
        let globals = try self.readValues(from: &reader, depth: depth + 1)
        let place = LambdaIndex.Place(range: range, parameters: parameters)
        guard let lambda = self.index.lambda(at: place), lambda.captured.count == captured.count else {
            throw .invalid("a function", offset: reader.position)
        }
        return Closure(lambda: lambda, captured: captured, globals: globals)
    }

    private func readCall(from reader: inout MessageReader, depth: Int) throws(MessageError) -> ConnectorCall {
        let name = try reader.readText()
        let range = try self.readRange(from: &reader)
        let arguments = try self.readConstants(from: &reader, depth: depth)
        let options = try reader.readArray { reader throws(MessageError) in
            ConnectorOption(name: try reader.readText(), value: try self.readConstant(from: &reader, depth: depth + 1))
        }
        return ConnectorCall(name: name, arguments: arguments, options: options, range: range)
    }

    private func readRange(from reader: inout MessageReader) throws(MessageError) -> SourceRange {
        SourceRange(start: try reader.readCount(), end: try reader.readCount())
    }
}
