package import FluentSyntax

/// Builders for the values that a host passes to a program.
///
/// Each function throws if the arena is full.
extension Arena {
    private var full: EvaluationError.Code { .memoryLimit(bytes: Int64(self.limitBytes)) }

    mutating func elements(_ count: Int) throws(EvaluationError.Code) -> Elements {
        guard let elements = self.makeElements(count) else { throw self.full }
        return elements
    }

    package mutating func string(_ text: String) throws(EvaluationError.Code) -> Value {
        guard let value = self.makeText(.string, utf8: text) else { throw self.full }
        return value
    }

    mutating func string(_ bytes: [UInt8]) throws(EvaluationError.Code) -> Value {
        guard let value = bytes.withBytes({ self.makeText(.string, copying: $0) }) else { throw self.full }
        return value
    }

    package mutating func list(_ values: [Value]) throws(EvaluationError.Code) -> Value {
        let elements = try self.elements(values.count)
        for index in values.indices { elements[index] = values[index] }
        return Value(.list, of: elements)
    }

    /// Returns a map with keywords as keys.
    @inline(__always)
    package mutating func map(_ entries: KeyValuePairs<StaticString, Value>) throws(EvaluationError.Code) -> Value {
        let pairs = try self.elements(2 * entries.count)
        for index in entries.indices {
            (pairs[2 * index], pairs[2 * index + 1]) = (
                Value(.keyword, lasting: entries[index].key), entries[index].value
            )
        }
        return Value(.map, of: pairs)
    }

    /// Parses JSON text into a value.
    ///
    /// The text is copied, so the caller may release it afterwards.
    package mutating func value(ofJSON text: [UInt8]) throws(EvaluationError.Code) -> Value {
        let copy = try self.string(text)
        do { return try JSONReader.read(copy.text, in: &self) } catch { throw .host(message: error.description) }
    }
}
