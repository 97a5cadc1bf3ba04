internal import Engine
package import FluentSyntax
package import JobExecution
internal import JobPlan

/// The definitions of a prompt, each of whose entries runs as a separate program (decision 0200).
///
/// Isolation: the thread of the prompt.
package final class PromptSession {
    /// The maximum size of the text of all definitions, beyond which an entry's definitions are not kept.
    private static let textBytesLimit = 16 << 20

    /// The text of the current definitions.
    ///
    /// Other forms are overwritten with spaces, because stored functions refer to positions in this text.
    private var text: [UInt8] = []
    private var ranges: [String: SourceRange] = [:]

    /// The values of the definitions, and of those options of jobs and actors that are computed.
    private var values: [String: Constant] = [:]
    private var actorTypes: [ActorType] = []
    private let handles = ProgramHandles()

    /// Whether an entry has defined actors or services, whose job a later definition must replace.
    package private(set) var hasActors = false

    package init() {}

    package var names: [String] { self.ranges.keys.sorted() }

    /// The offset at which the next entry starts in the result of ``source(adding:)``.
    package var entryOffset: Int { self.text.count }

    /// Returns the definitions that an entry does not replace, followed by the entry, which may be a bundle.
    package func source(adding entry: SourceFile) -> SourceFile {
        var text = self.text
        let definers = FormVocabulary.usages.keys.filter { $0.hasPrefix("define") }
        for case .list(let items) in Reader.read(entry).forms.map(\.kind) where items.count > 1 {
            guard case .symbol(let head) = items[0].kind, definers.contains(head) else { continue }
            var name = items[1].kind
            if case .list(let signature) = name, let first = signature.first { name = first.kind }
            if case .symbol(let name) = name, let range = self.ranges[name] { Self.erase(range, in: &text) }
        }
        // As a segment of a bundle, each entry has its own line numbers.
        let isBundle = entry.bytes.starts(with: ";#source ".utf8)
        text += isBundle ? entry.bytes : Array(";#source \(entry.bytes.count) 1 \n".utf8) + entry.bytes + [0x0A]
        return SourceFile(name: entry.name, bytes: text)
    }

    /// Runs the entry of a program that was made from ``source(adding:)``, and keeps its definitions if it succeeds.
    package func run(_ program: LocalProgram) -> RunOutcome {
        program.run { context in
            do throws(ProgramProblem) {
                try self.evaluate(in: context)
                return .finished
            } catch {
                return error.outcome
            }
        }
    }

    private func evaluate(in context: ProgramContext) throws(ProgramProblem) {
        let entry = context.program.forms.filter { $0.range.start >= self.entryOffset }
        let definesActors = entry.contains { $0.containsAny { $0.definesActors } }
        var keys = entry.compactMap(\.definedName)
        let forms = entry.map { form in
            form.replacingComputedOptions { key, value in
                keys.append(key)
                return Expression(.define(key, value), range: value.range)
            }
        }
        let earlier = context.program.forms.filter { $0.range.start < self.entryOffset }
        let restored = self.restored(earlier, for: entry, definesActors: definesActors)
        context.actors.adopt(self.actorTypes)
        let program = Program(source: context.source, forms: restored + forms)
        var evaluation = try ProgramEvaluation(program, context: context, isPlanning: false, handles: self.handles)
        try evaluation.run()
        guard !context.wasCancelled else { return }
        (self.actorTypes, self.hasActors) = (context.actors.types, self.hasActors || definesActors)
        if !keys.isEmpty {
            guard context.source.bytes.count <= Self.textBytesLimit else {
                throw .failed("the definitions exceed \(Self.textBytesLimit >> 20) MiB; start a new prompt")
            }
            // These definitions have no effects, and are evaluated again.
            let repeated = Set(entry.filter(\.isRepeatable).compactMap(\.definedName))
            var values = self.values
            for key in keys { values[key] = repeated.contains(key) ? nil : try evaluation.saved(key) }
            self.values = values
            self.keep(entry, of: context.source)
        }
        try evaluation.serve()
    }

    private func keep(_ entry: [Expression], of source: SourceFile) {
        self.text = source.bytes
        for form in entry {
            if let name = form.definedName {
                self.ranges[name] = form.range
            } else {
                Self.erase(form.range, in: &self.text)
            }
        }
    }

    /// Returns the forms that restore the earlier definitions that an entry can reach, without their effects.
    private func restored(_ earlier: [Expression], for entry: [Expression], definesActors: Bool) -> [Expression] {
        var waiting = entry.flatMap(\.usedNames)
        var definitions: [String: Expression] = [:]
        // An earlier job may call a function that this entry redefines.
        for form in earlier + entry.filter({ $0.isRepeatable && !$0.hasOptions }) {
            definitions[form.definedName ?? ""] = form
        }
        // All actors of a program are deployed together, and a message may name any function.
        if definesActors { waiting += earlier.filter { !$0.isJob }.compactMap(\.definedName) }
        var (seen, forms) = (Set<String>(), [Expression]())
        while let name = waiting.popLast() {
            guard seen.insert(name).inserted else { continue }
            // A name that the entry redefines has no form, but its old value is available for the new one.
            let (form, range) = (definitions[name], self.ranges[name] ?? SourceRange(start: 0, end: 0))
            var restored = self.values[name].map { Expression(.define(name, Expression($0, at: range)), range: range) }
            if let form, form.isRepeatable || definesActors && form.containsAny({ $0.definesActors }) {
                restored = form.replacingComputedOptions { key, value in
                    Expression(self.values[key] ?? .nil, at: value.range)
                }
            }
            guard let restored else { continue }
            forms.append(restored)
            waiting += restored.usedNames
        }
        // A job or an actor needs the values of its functions, which may have been redefined after it.
        return forms.sorted { ($0.hasOptions ? 1 : 0, $0.range.start) < ($1.hasOptions ? 1 : 0, $1.range.start) }
    }

    private static func erase(_ range: SourceRange, in text: inout [UInt8]) {
        for index in range.start..<range.end where text[index] != 0x0A { text[index] = 0x20 }
    }
}

extension Expression {
    /// Creates an expression that evaluates to a saved value.
    fileprivate init(_ constant: Constant, at range: SourceRange) {
        func make(_ constant: Constant) -> Expression { Expression(constant, at: range) }
        let kind: Kind
        switch constant {
        case .list(let elements) where constant.needsEvaluation: kind = .list(elements.map(make))
        case .map(let entries) where constant.needsEvaluation:
            kind = .map(entries.map { MapEntry(make($0.key), make($0.value)) })
        case .connector(let call): kind = .connector(name: call.name, arguments: call.arguments.map(make), options: [])
        case .function(let closure):
            // A captured function may have the same variables, so the sequence keeps the call from being inlined.
            let (variables, body) = (closure.lambda.captured, Expression(.lambda(closure.lambda), range: range))
            let maker = Lambda(name: "", parameters: variables, body: body, captured: [], range: range)
            let function = Expression(.sequence([Expression(.lambda(maker), range: range)]), range: range)
            kind = .call(function: function, arguments: closure.captured.map(make))
        default: kind = .constant(constant)
        }
        self.init(kind, range: range)
    }

    fileprivate var definedName: String? {
        switch self.kind {
        case .define(let name, _): name
        case .defineJob(let job): job.name
        default: nil
        }
    }

    fileprivate var isJob: Bool { if case .defineJob = self.kind { true } else { false } }

    fileprivate var definesActors: Bool {
        if case .builtin(let builtin, _) = self.kind { builtin.effects.contains(.defines) } else { false }
    }

    /// Whether the form defines a job, an actor, a service or a Raft node.
    fileprivate var hasOptions: Bool {
        guard case .define(_, let value) = self.kind else { return self.isJob }
        return if case .builtin(.raftNode, _) = value.kind { true } else { value.definesActors }
    }

    /// Whether the form defines a function, a job or a Raft node, whose evaluation has no effect of its own.
    fileprivate var isRepeatable: Bool {
        guard case .define(_, let value) = self.kind else { return self.isJob }
        return if case .lambda = value.kind { true } else { self.hasOptions && !value.definesActors }
    }

    fileprivate var usedNames: [String] {
        if case .defineJob(let job) = self.kind { return job.options.flatMap(\.value.usedNames) }
        var names: [String] = []
        _ = self.containsAny { part in
            if case .global(let name) = part.kind { names.append(name) }
            return false
        }
        return names
    }

    /// Replaces the parts of a definition's options that may have effects, each of which has a unique key.
    fileprivate func replacingComputedOptions(_ replace: (_ key: String, Expression) -> Expression) -> Expression {
        guard self.hasOptions, let name = self.definedName else { return self }
        var count = 0
        func visit(_ part: Expression) -> Expression {
            switch part.kind {
            case .lambda, .constant, .global: return part
            case .list(let elements): return Expression(.list(elements.map(visit)), range: part.range)
            case .map(let entries):
                return Expression(.map(entries.map { MapEntry($0.key, visit($0.value)) }), range: part.range)
            case .builtin(let builtin, let arguments) where builtin.isServiceValue:
                return Expression(.builtin(builtin, arguments: arguments.map(visit)), range: part.range)
            default:
                count += 1
                return replace("\(name)#\(count)", part)
            }
        }
        if case .defineJob(let job) = self.kind, job.parameters == nil {
            let options = job.options.map { JobForm.Option(name: $0.name, value: visit($0.value)) }
            let form = JobForm(
                kind: job.kind,
                name: name,
                options: options,
                processor: job.processor,
                dataflow: job.dataflow
            )
            return Expression(.defineJob(form), range: self.range)
        }
        guard case .define(_, let value) = self.kind, case .builtin(let builtin, let arguments) = value.kind else {
            return self
        }
        let call = Expression(.builtin(builtin, arguments: arguments.map(visit)), range: value.range)
        return Expression(.define(name, call), range: self.range)
    }
}

extension Constant {
    /// Whether the value contains a function or a handle, which the constants of a program cannot represent.
    fileprivate var needsEvaluation: Bool {
        switch self {
        case .function, .connector: true
        case .list(let elements): elements.contains(where: \.needsEvaluation)
        case .map(let entries): entries.contains { $0.key.needsEvaluation || $0.value.needsEvaluation }
        default: false
        }
    }
}
