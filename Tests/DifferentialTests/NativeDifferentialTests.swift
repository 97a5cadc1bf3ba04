import OracleWorlds
import ReferenceInterpreter
import Testing

struct NativeDifferentialTests {
    @Test func `native code has the results, steps and memory of the machine`() {
        for seed in DailyRun.firstSeed..<DailyRun.firstSeed + DailyRun.programCount / 4 {
            #expect(LoopComparison.difference(in: LoopComparison.program(seed: seed)) == nil)
        }
    }

    @Test(arguments: [
        "(letrec ((f (lambda (n) (f (inc n))))) (f 0))",
        "(reduce (lambda (a i) {:a i :b [(:a a) i]}) nil (range 30000))",
    ])
    func `native code stops for the step limit and for garbage collection where the machine does`(text: String) {
        #expect(
            LoopComparison.difference(in: GeneratedProgram(seed: 0, kind: .expression, text: text, lines: [])) == nil
        )
    }
}
