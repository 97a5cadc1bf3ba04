import Engine
import FluentSyntax
import NativeCode
package import ReferenceInterpreter

/// A comparison of the reference interpreter, the register machine and native code.
package enum LoopComparison {
    private static let source = NativeCodeSource(threshold: 0) { module in
        let status = NativeCompiler.compile(module)
        precondition(status != .unavailable, NativeCompiler.problem ?? "LLVM has refused this module:\n\(module)")
        return status
    }

    /// Returns the program of a seed, which is a general one for every fourth seed.
    package static func program(seed: UInt64) -> GeneratedProgram {
        seed % 4 == 3 ? ProgramGenerator.program(seed: seed) : LoopGenerator.program(seed: seed)
    }

    /// Describes the first difference in results, and for native code also in steps or memory.
    package static func difference(in program: GeneratedProgram) -> String? {
        guard let reference = program.interpret(), let machine = MachineSubject.outcome(of: program, isStressed: false),
            let stressed = MachineSubject.outcome(of: program, isStressed: true),
            let native = MachineSubject.outcome(of: program, isStressed: false, nativeCode: Self.source)
        else { return program.seed % 4 == 3 ? nil : "the checker has refused \(program.text)" }
        let costs = (machine.runs.map(\.cost), native.runs.map(\.cost))
        var found = reference.difference(from: machine).map { "the machine: \($0)" }
        if let text = machine.difference(from: stressed) { found = "constant collection: \(text)" }
        if costs.0 != costs.1 { found = "native code: \(costs)" }
        if let text = machine.difference(from: native) { found = "native code: \(text)" }
        return found.map { "make oracle KIND=loops SEED=\(program.seed) PROGRAMS=1\n\(program.text)\n\($0)" }
    }
}
