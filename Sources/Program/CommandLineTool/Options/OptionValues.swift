import ArgumentParser
import ConnectorKit
import FluentSyntax
import JobPlan
import Platform

/// A parameter of the form `name=value`, as passed with `-D`.
struct ParameterDefinition: Hashable, Sendable {
    let name: String
    let value: String

    /// Parses a parameter, and throws if the name or the `=` is missing.
    static func parse(_ text: String) throws -> ParameterDefinition {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else {
            throw ValidationError(
                "a parameter must have the form name=value (as in -D input=books/emma.txt) or name@file; a name alone "
                    + "is allowed if the environment variable "
                    + "\(ParameterSources.variable(of: parts[0].isEmpty ? "name" : String(parts[0]))) is set"
            )
        }
        return ParameterDefinition(name: String(parts[0]), value: String(parts[1]))
    }

    /// Returns the values by name.
    static func values(_ definitions: [ParameterDefinition]) -> [String: String] {
        Dictionary(definitions.map { ($0.name, $0.value) }) { first, _ in first }
    }

    /// Checks that no parameter is given twice.
    ///
    /// - Throws: An error if a parameter is duplicated. The message includes both values unless the name indicates a
    ///   secret.
    static func checkUnique(_ definitions: [ParameterDefinition]) throws {
        var values: [String: String] = [:]
        for definition in definitions {
            guard let first = values.updateValue(definition.value, forKey: definition.name) else { continue }
            let name = definition.name
            let isSecret = [first, definition.value].contains { Secret.isSecret(name, value: $0) }
            let shown = isSecret ? "" : ", as '\(first)' and as '\(definition.value)'"
            throw ValidationError("the parameter -D \(name)=… is given twice\(shown); specify it only once")
        }
    }
}

/// Parsers for the sizes and counts that options accept.
enum OptionValue {
    static let parallelismRange = 1...256
    static let processRange = 1...64
    static let memoryMinimum: Int64 = 16 << 20
    static let recordMemoryMinimum: Int64 = 1 << 10
    static let tableMemoryMinimum: Int64 = 64
    static let stepMaximum = 1_000_000_000_000

    static func parallelism(_ text: String) throws -> Int {
        let range = self.parallelismRange
        guard let value = Int(text), range.contains(value) else {
            throw ValidationError("the number of threads must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    static func processes(_ text: String) throws -> Int {
        let range = self.processRange
        guard let value = Int(text), range.contains(value) else {
            throw ValidationError("the number of processes must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    static func memory(_ text: String) throws -> Int64 {
        try self.size(text, minimum: self.memoryMinimum)
    }

    static func tableMemory(_ text: String) throws -> Int64 {
        try self.size(text, minimum: self.tableMemoryMinimum)
    }

    static func recordMemory(_ text: String) throws -> Int64 {
        try self.size(text, minimum: self.recordMemoryMinimum)
    }

    static func steps(_ text: String) throws -> Int {
        guard let value = Int(text.filter { $0 != "_" }), (1...self.stepMaximum).contains(value) else {
            throw ValidationError("the number of steps must be from 1 to \(self.stepMaximum)")
        }
        return value
    }

    /// Parses a local path, which may start with `~`.
    static func path(_ text: String) throws -> String {
        let home = ProcessEnvironment.value("HOME")
        if let problem = LocalPath.problem(with: text, home: home) { throw ValidationError("it \(problem)") }
        return LocalPath.resolved(text, home: home)
    }

    private static func size(_ text: String, minimum: Int64) throws -> Int64 {
        guard let bytes = MemorySize.bytes(of: text) else {
            throw ValidationError(
                "a size must be a number and a unit, as in 512MiB, 1.5g or 500MB: K, M, G, T and KiB to TiB are powers "
                    + "of 1024, and KB to TB are powers of 1000"
            )
        }
        guard bytes >= minimum else {
            throw ValidationError("the size is too small; specify at least \(MemorySize.text(of: minimum))")
        }
        return bytes
    }
}
