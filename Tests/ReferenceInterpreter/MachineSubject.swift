package import FluentSyntax
package import Engine

/// A runner of programs on the machine, for comparison with the interpreter.
package enum MachineSubject {
    /// Returns low limits, because shrinking creates infinite loops, which must end quickly.
    private static func limits(isStressed: Bool) -> MachineLimits {
        var limits = MachineLimits(steps: 300_000, memoryBytes: 64 << 20, callDepth: 1_000)
        limits.isStressed = isStressed
        limits.timeZones = Self.timeZones
        return limits
    }

    private static let timeZones = TimeZones(data: ["Europe/Berlin": ReferenceZone.data(of: "Europe/Berlin")])

    private static let mapName = "generated-map"
    private static let keyName = "generated-key"
    private static let lineName = "generated-line"

    /// Runs a program.
    ///
    /// Returns nil if the checker or the compiler rejects it.
    package static func outcome(of program: GeneratedProgram) -> ProgramOutcome? {
        Self.outcome(of: program, isStressed: Self.isStressed)
    }

    package static func outcome(
        of program: GeneratedProgram,
        isStressed: Bool,
        nativeCode: NativeCodeSource? = nil
    ) -> ProgramOutcome? {
        guard let checked = Frontend.check(program.source).program else { return nil }
        var compiler = ProgramCompiler()
        let forms = checked.forms.map(Self.withoutJob)
        let callForm = program.kind == .mapLambda ? [Self.mapCall] : []
        let whole = Program(source: checked.source, forms: forms + callForm)
        guard let compiled = try? compiler.add(whole) else { return nil }
        var limits = Self.limits(isStressed: isStressed)
        limits.nativeCode = nativeCode
        var machine = Machine(program: compiler.finish(), limits: limits, host: CollectingHost())
        var runs: [ProgramOutcome.Run] = []
        for case .expression(let function, _, _) in compiled.prefix(forms.count) {
            machine.beginForm()
            let run = Self.run(function, on: &machine)
            let isLast = runs.count == forms.count - 1
            runs.append(run)
            if case .failure = run.result { return ProgramOutcome(runs: [run]) }
            if isLast, program.kind == .expression { return ProgramOutcome(runs: [run]) }
        }
        guard case .expression(let call, _, _)? = compiled.last else { return nil }
        return ProgramOutcome(runs: Self.runLines(program.lines, call, on: &machine))
    }

    /// Returns the result of each top-level form of a program without jobs, or nil if the program is rejected.
    package static func results(of source: SourceFile) -> [Result<ReferenceValue, EvaluationError>]? {
        guard let checked = Frontend.check(source).program else { return nil }
        var compiler = ProgramCompiler()
        guard let compiled = try? compiler.add(checked) else { return nil }
        let limits = Self.limits(isStressed: Self.isStressed)
        var machine = Machine(program: compiler.finish(), limits: limits, host: CollectingHost())
        var results: [Result<ReferenceValue, EvaluationError>] = []
        for case .expression(let function, _, _) in compiled {
            machine.beginForm()
            results.append(Self.run(function, on: &machine).result)
        }
        return results
    }

    private static func runLines(
        _ lines: [[UInt8]],
        _ call: FunctionIndex,
        on machine: inout Machine<CollectingHost>
    ) -> [ProgramOutcome.Run] {
        var offset: Int64 = 0
        var runs: [ProgramOutcome.Run] = []
        for line in lines {
            machine.host.forget()
            machine.beginForm()
            let run = unsafe line.withUnsafeBytes { bytes -> ProgramOutcome.Run in
                // An empty line has no base address. Any address works, because nothing is read.
                let address = unsafe bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 16).unsafelyUnwrapped
                machine.setGlobal(Self.keyName, to: Value(offset))
                machine.setGlobal(Self.lineName, to: unsafe Value(.string, text: address, count: bytes.count))
                return Self.run(call, on: &machine)
            }
            runs.append(run)
            offset += Int64(line.count) + 1
        }
        return runs
    }

    private static func run(
        _ function: FunctionIndex,
        on machine: inout Machine<CollectingHost>
    ) -> ProgramOutcome.Run {
        let result: Result<ReferenceValue, EvaluationError>
        do throws(EvaluationError) {
            result = .success(try ReferenceValue.copied(try machine.call(function), at: GeneratedProgram.callRange))
        } catch {
            result = .failure(error)
        }
        var run = ProgramOutcome.Run(result: result, emitted: machine.host.emitted)
        run.cost = "\(machine.workspace.allStepsLeft) steps left, \(machine.workspace.arena.usedBytes) bytes"
        return run
    }

    /// Converts a job's `:map` into a definition, so that it can be called without an engine.
    private static func withoutJob(_ form: Expression) -> Expression {
        guard case .defineJob(let job) = form.kind, let map = job.options.first(where: { $0.name == "map" }) else {
            return form
        }
        return Expression(.define(Self.mapName, map.value), range: form.range)
    }

    private static var mapCall: Expression {
        let range = GeneratedProgram.callRange
        let arguments = [Self.keyName, Self.lineName].map { Expression(.global($0), range: range) }
        return Expression(
            .call(function: Expression(.global(Self.mapName), range: range), arguments: arguments),
            range: range
        )
    }
}
