import Glibc
import OracleWorlds
import ReferenceInterpreter

/// A command that compares the programs of a range of seeds.
///
/// `scripts/oracle` runs many instances of it.
///
/// usage: oracle programs|maps|loops FIRST COUNT, oracle show-program|show-map SEED
///
/// It prints `seed N` before each program, so that the caller can identify a program that crashes or hangs. At the end
/// it prints `compared N`, and for maps also `kernels N`. At the first difference it prints the difference and exits
/// with status 1.
@main
enum OracleCommand {
    static func main() {
        let arguments = CommandLine.arguments.dropFirst()
        if arguments.count == 2, let seed = UInt64(arguments[2]) {
            let program = ProgramGenerator.program(seed: seed)
            return print(arguments[1] == "show-map" ? "\(MapGenerator.map(seed: seed))" : "\(program)")
        }
        guard arguments.count == 3, let kind = arguments.first, let first = UInt64(arguments[2]),
            let count = UInt64(arguments[3]), ["programs", "maps", "loops"].contains(kind)
        else {
            print("usage: oracle programs|maps|loops FIRST COUNT, oracle show-program|show-map SEED")
            exit(64)
        }
        if kind == "loops" { return Self.compareLoops(first..<first + count) }
        kind == "maps" ? Self.compareMaps(first..<first + count) : Self.comparePrograms(first..<first + count)
    }

    private static func comparePrograms(_ seeds: Range<UInt64>) {
        var comparison = ProgramComparison()
        for seed in seeds {
            Self.notify("seed \(seed)")
            comparison.compare(seed..<seed + 1, with: MachineSubject.outcome)
            Self.stop(at: comparison.mismatches.first)
        }
        Self.notify("compared \(comparison.comparedCount)")
    }

    private static func compareLoops(_ seeds: Range<UInt64>) {
        for seed in seeds {
            Self.notify("seed \(seed)")
            Self.stop(at: LoopComparison.difference(in: LoopComparison.program(seed: seed)))
        }
        Self.notify("compared \(seeds.count)")
    }

    private static func compareMaps(_ seeds: Range<UInt64>) {
        var comparison = MapComparison()
        for seed in seeds {
            Self.notify("seed \(seed)")
            comparison.compare(seed..<seed + 1)
            Self.stop(at: comparison.mismatches.first)
        }
        Self.notify("compared \(comparison.comparedCount)")
        Self.notify("kernels \(comparison.kernelCount)")
    }

    private static func notify(_ line: String) {
        print(line)
        fflush(nil)
    }

    private static func stop(at mismatch: String?) {
        guard let mismatch else { return }
        Self.notify(mismatch)
        exit(1)
    }
}
