/// The local variables that are visible at one point in a program, and the enclosing functions.
struct Scope {
    struct Local {
        let variable: Variable
        let range: SourceRange
        /// The number of functions that enclose the binding.
        let functionDepth: Int
        /// The number of parameters, if the variable is bound to a function literal.
        let parameterCount: Int?
        let warnsWhenUnused: Bool
        var isUsed = false
    }

    private struct Function {
        var captured: [Variable] = []
        var capturedIDs: Set<Int> = []
    }

    private var locals: [Local] = []
    private var indicesByName: [String: [Int]] = [:]
    private var functions: [Function] = []
    private var nextID = 0

    /// A marker to pass to ``leave(_:)`` to undo all later bindings.
    var mark: Int { self.locals.count }

    mutating func bind(
        _ name: String,
        at range: SourceRange,
        parameterCount: Int? = nil,
        warnsWhenUnused: Bool = true
    ) -> Variable {
        let variable = Variable(id: self.nextID, name: name)
        self.nextID += 1
        self.indicesByName[name, default: []].append(self.locals.count)
        self.locals.append(
            Local(
                variable: variable,
                range: range,
                functionDepth: self.functions.count,
                parameterCount: parameterCount,
                warnsWhenUnused: warnsWhenUnused && !name.hasPrefix("_")
            )
        )
        return variable
    }

    /// Removes the bindings created since `mark`, and returns those that need an unused-variable warning.
    mutating func leave(_ mark: Int) -> [Local] {
        var unused: [Local] = []
        while self.locals.count > mark {
            let local = self.locals.removeLast()
            self.indicesByName[local.variable.name]?.removeLast()
            if !local.isUsed, local.warnsWhenUnused { unused.append(local) }
        }
        return unused
    }

    mutating func enterFunction() {
        self.functions.append(Function())
    }

    /// Leaves a function and returns the variables that it captured, in order of first use.
    mutating func leaveFunction() -> [Variable] {
        self.functions.removeLast().captured
    }

    /// Returns the innermost local variable with the given name, and marks it as used.
    ///
    /// Every function between the binding and the use captures the variable.
    mutating func resolve(_ name: String) -> Local? {
        guard let index = self.indicesByName[name]?.last else { return nil }
        self.locals[index].isUsed = true
        let local = self.locals[index]
        for depth in local.functionDepth..<max(local.functionDepth, self.functions.count) {
            guard self.functions[depth].capturedIDs.insert(local.variable.id).inserted else { continue }
            self.functions[depth].captured.append(local.variable)
        }
        return local
    }

    func contains(_ name: String) -> Bool { self.indicesByName[name]?.isEmpty == false }

    /// Returns the innermost local variable with the given name, without marking it as used.
    func local(_ name: String) -> Local? {
        self.indicesByName[name]?.last.map { self.locals[$0] }
    }

    /// Marks a variable as used, for references in code that is not lowered.
    mutating func noteUse(of name: String) {
        guard let index = self.indicesByName[name]?.last else { return }
        self.locals[index].isUsed = true
    }

    /// All visible names, innermost last.
    ///
    /// A name may appear more than once.
    var names: [String] { self.locals.map(\.variable.name) }
}
