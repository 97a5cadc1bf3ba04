package import FluentSyntax

/// Functions that a program hands to its host, and that are called when there is something to say.
extension Machine where Host: ~Copyable {
    /// Keeps the last argument, a function or a map of them; the host finds its number behind the arguments.
    mutating func hold(_ arguments: Elements) throws(Code) -> Elements {
        let extended = try self.workspace.makeElements(arguments.count + 1)
        for index in 0..<arguments.count { extended[index] = arguments[index] }
        extended[arguments.count] = Value(Int64(self.held.count))
        self.held.append(arguments[arguments.count - 1])
        return extended
    }

    /// Calls a function that was kept.
    ///
    /// - Parameters:
    ///   - number: What the host was given with it.
    ///   - member: The key at which it lies where a map was kept.
    ///   - arguments: As JSON.
    ///   - stored: Further arguments, as exact data have them; nil for nil.
    ///   - range: Where the function was given.
    /// - Returns: Nil where there is no such member.
    /// - Throws: What the function fails with.
    package mutating func call(
        held number: Int,
        member: String? = nil,
        _ arguments: [[UInt8]] = [],
        stored: [[UInt8]?] = [],
        at range: SourceRange
    ) throws(EvaluationError) -> Value? {
        guard let stub = self.program.stubs[.apply] else {
            preconditionFailure("every builtin that calls functions has a compiled form")
        }
        let call: (function: Value, arguments: Value)?
        do throws(Code) {
            try self.collectBetweenForms()
            call = try self.prepare(held: number, member, arguments, stored)
        } catch {
            throw EvaluationError(error, at: range)
        }
        guard let call else { return nil }
        return try self.call(stub, call.function, call.arguments)
    }

    private mutating func prepare(
        held number: Int,
        _ member: String?,
        _ arguments: [[UInt8]],
        _ stored: [[UInt8]?]
    ) throws(Code) -> (function: Value, arguments: Value)? {
        let list = try self.workspace.makeElements(arguments.count + stored.count)
        for index in 0..<list.count { list[index] = .nil }
        for case (let index, let bytes?) in stored.enumerated() {
            list[arguments.count + index] = try ValueCodec.value(of: bytes, in: &self.workspace.arena)
        }
        for (index, text) in arguments.enumerated() {
            list[index] = try self.workspace.value(ofJSON: text)
        }
        var function = self.held[number]
        if let member {
            guard function.has(.map), let found = function.member(member) else { return nil }
            function = found
        }
        return (function, Value(.list, of: list))
    }
}

extension Workspace {
    /// Copies the text, which the value may point at.
    fileprivate mutating func value(ofJSON text: [UInt8]) throws(Code) -> Value {
        let arguments = try self.makeElements(1)
        guard let copy = self.arena.makeText(.string, utf8: String(decoding: text, as: UTF8.self)) else {
            throw self.memoryLimit
        }
        arguments[0] = copy
        return try self.perform(.parseJSON, arguments)
    }
}

extension Value {
    /// What a map has at a keyword or string.
    package func member(_ name: String) -> Value? {
        (0..<self.count).first { index in
            let key = self.pairs[2 * index]
            return key.isTextKey && key.text.string == name
        }.map { self.pairs[2 * $0 + 1] }
    }
}
