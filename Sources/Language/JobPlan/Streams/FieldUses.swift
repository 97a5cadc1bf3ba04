import FluentSyntax

/// How functions use the fields of their record, which decides whether an absent field is a fault.
package struct FieldUses: Sendable {
    /// The fields that are tested with `nil?`, or that have a fallback in an `or`.
    package private(set) var guarded: Set<String> = []

    /// For each field that ends an `or`, the fields that are tried before it.
    package private(set) var alternatives: [String: [String]] = [:]

    /// The fields that decide whether a record is emitted.
    package private(set) var filtered: Set<String> = []

    /// The fields that the emitted key reads unconditionally.
    package private(set) var keys: Set<String> = []

    /// The fields that are set with `assoc` or in a map literal.
    package private(set) var written: Set<String> = []

    /// The fields that are read without a default, from the record or from a copy that `assoc` has extended.
    private(set) var reads: [ProjectedField] = []

    /// The variables that hold the record or a copy, with the fields that were added to each.
    private var records: [Variable: Set<String>] = [:]

    /// The variables that hold the value of a field.
    private var values: [Variable: String] = [:]

    init(_ maps: [WholeMap]) {
        for map in maps {
            self.records = [map.record: []]
            self.values = [:]
            self.visit(map.closure.lambda.body)
        }
    }

    private mutating func visit(_ expression: Expression) {
        if let read = self.read(expression) {
            if read.isOptional, read.absentValue == .nil { self.guarded.insert(read.name) }
            if !read.isOptional, !self.reads.contains(where: { $0.name == read.name }) {
                self.reads.append(
                    ProjectedField(name: read.name, absentValue: .nil, isOptional: false, range: expression.range)
                )
            }
        }
        switch expression.kind {
        case .let(let bindings, _):
            for binding in bindings {
                let (added, field) = (self.addedFields(binding.value), self.field(binding.value))
                self.records[binding.variable] = added
                self.values[binding.variable] = field
            }
        case .or(let terms):
            let tried = terms.dropLast().compactMap { self.field($0) }
            self.guarded.formUnion(tried)
            if let last = terms.last, let name = self.field(last) { self.alternatives[name, default: []] += tried }
        case .builtin(.isNil, let arguments):
            if let name = self.field(arguments[0]) { self.guarded.insert(name) }
        case .builtin(.contains, let arguments):
            if let name = Self.name(arguments.last?.constant) { self.guarded.insert(name) }
        case .builtin(.assoc, let arguments): self.written.formUnion(Self.assignedNames(arguments).compactMap { $0 })
        case .map(let entries): self.written.formUnion(entries.compactMap { Self.name($0.key.constant) })
        case .constant(.map(let entries)): self.written.formUnion(entries.compactMap { Self.name($0.key) })
        default: break
        }
        for child in Self.children(of: expression) { self.visit(child) }
        if case .builtin(.emit, let arguments) = expression.kind {
            let names = self.fields(in: arguments[0], includesBranches: false)
            self.keys.formUnion(names)
        } else if case .if(let condition, _, _) = expression.kind, expression.containsAny(Self.isEmission) {
            let names = self.fields(in: condition, includesBranches: true)
            self.filtered.formUnion(names)
        }
    }

    private func read(_ expression: Expression) -> FieldRead? {
        for (record, added) in self.records {
            guard let read = FieldRead(path: expression, of: record) ?? FieldRead(expression, of: record) else {
                continue
            }
            return added.contains(read.name) ? nil : read
        }
        return nil
    }

    private func field(_ expression: Expression) -> String? {
        if case .variable(let variable) = expression.kind { return self.values[variable] }
        return self.read(expression)?.name
    }

    private func fields(in expression: Expression, includesBranches: Bool) -> [String] {
        if let name = self.field(expression) { return [name] }
        switch expression.kind {
        case .if, .or, .and, .match: if !includesBranches { return [] }
        default: break
        }
        return Self.children(of: expression).flatMap { self.fields(in: $0, includesBranches: includesBranches) }
    }

    /// Returns the fields that an expression adds to the record, or nil if it is not a known copy of the record.
    private func addedFields(_ expression: Expression) -> Set<String>? {
        if case .variable(let variable) = expression.kind { return self.records[variable] }
        guard case .builtin(.assoc, let arguments) = expression.kind else { return nil }
        let names = Self.assignedNames(arguments)
        guard names.allSatisfy({ $0 != nil }) else { return nil }
        return self.addedFields(arguments[0])?.union(names.compactMap { $0 })
    }

    private static func assignedNames(_ arguments: [Expression]) -> [String?] {
        stride(from: 1, to: arguments.count, by: 2).map { Self.name(arguments[$0].constant) }
    }

    private static func name(_ key: Constant?) -> String? {
        switch key {
        case .keyword(let name)?: name
        case .string(let bytes)?: String(decoding: bytes, as: UTF8.self)
        default: nil
        }
    }

    private static func children(of expression: Expression) -> [Expression] {
        var children: [Expression] = []
        expression.forEachChild { children.append($0) }
        return children
    }

    private static func isEmission(_ expression: Expression) -> Bool {
        if case .builtin(.emit, _) = expression.kind { true } else { false }
    }
}
