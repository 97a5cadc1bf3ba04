internal import Engine
internal import Environment
internal import FluentSyntax
internal import JobExecution

/// The handler for the builtins that print, and for those that return the time, random identifiers and parameters.
struct ConsoleBuiltins {
    let context: ProgramContext

    private static let lineBytesLimit = 64 << 20

    func perform(
        _ builtin: Builtin,
        _ arguments: [Value],
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch builtin {
        case .println: try self.printLine(arguments, at: range)
        case .logInfo: try self.log(.info, builtin, arguments, at: range)
        case .logWarn, .alert: try self.log(.warning, builtin, arguments, at: range)
        case .logError: try self.log(.error, builtin, arguments, at: range)
        case .now: return Value(self.context.options.clock.millisecondsSince1970)
        case .uuid: return try arena.text(self.context.uuid(), at: range)
        case .param:
            let (fallback, given) = (arguments.dropFirst().first, self.context.options.parameters)
            return try HostFunctions.parameter(arguments[0], default: fallback, among: given, at: range, in: &arena)
        default: throw builtin.unavailableAtTopLevel(at: range)
        }
        return .nil
    }

    func printLine(_ values: [Value], at range: SourceRange) throws(EvaluationError) {
        let line = try HostFunctions.line(of: values, by: .println, byteLimit: Self.lineBytesLimit, at: range)
        self.context.observer.printLine(line)
    }

    private func log(
        _ level: LogLevel,
        _ builtin: Builtin,
        _ values: [Value],
        at range: SourceRange
    ) throws(EvaluationError) {
        let line = try HostFunctions.line(of: values, by: builtin, byteLimit: Self.lineBytesLimit, at: range)
        self.context.observer.log(level, String(decoding: line, as: UTF8.self))
    }
}
