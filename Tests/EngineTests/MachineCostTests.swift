import Engine
import Testing

@Suite struct MachineCostTests {
    @Test(arguments: [
        "(reduce (lambda (r i) (conj r [i])) [] (range 5000))",
        "(reduce (lambda (s i) (conj s (str i))) (set) (range 5000))",
        "(reduce (lambda (m i) (assoc m [i] (str i))) {} (range 5000))",
        "(reduce (lambda (m i) (assoc m (mod i 5000) (inc (get m (mod i 5000) 0)))) {} (range 10000))",
        "(reduce (lambda (m i) (update m (mod i 5000) not)) {} (range 10000))",
        "(let ((s (set (range 5000)))) (filter (lambda (i) (contains? s i)) (range 10000)))",
    ])
    func `building or searching a collection takes a linear number of steps`(form: String) {
        let result = MachineRunner.run("(count \(form))", limits: MachineLimits(steps: 200_000))

        #expect(result.outcome.description == "5000")
    }

    @Test(arguments: ["[]", "(set)"])
    func `a collection still grows in linear steps in the second half of the memory limit`(empty: String) {
        let limits = MachineLimits(steps: 2_000_000, memoryBytes: 1 << 20)

        let result = MachineRunner.run(
            "(count (reduce (lambda (r i) (conj r [i])) \(empty) (range 18000)))",
            limits: limits
        )

        #expect(result.outcome.description == "18000")
    }

    @Test func `a sum of integers does not build its list`() {
        let result = MachineRunner.run("(sum (for (i (range 100000)) 2))", limits: MachineLimits(memoryBytes: 64 << 10))

        #expect(result.outcome.description == "200000")
    }

    @Test func `a hash index does not count towards the memory limit`() throws {
        let (program, function, _) = try MachineRunner.compileMap("(lambda (line) (frequencies (split line \"\")))")
        var machine = Machine(program: program, host: MachineTestHost())
        func usedBytes(_ count: UInt8) throws -> Int {
            machine.beginRecord()
            let line = machine.workspace.arena.text(.string, String(decoding: 0..<count, as: UTF8.self))
            _ = try machine.call(function, line)
            return machine.workspace.arena.usedBytes
        }

        let growth = try usedBytes(32) - usedBytes(31)

        #expect(growth == 2 * MemoryLayout<Value>.stride)
    }

    @Test func `keys with one hash are compared only once`() {
        let program = "(let ((s (set (for (i (range 130)) [[[i]]])))) (any? (lambda (_) (get s [[[-1]]])) (range 100)))"

        #expect(MachineRunner.run(program, limits: MachineLimits(steps: 60_000)).outcome.description == "false")
    }

    @Test func `keys with one hash are still found`() {
        let program =
            "(let ((all (for (i (range 300)) [[[i]]])) (s (set all))) [(all? (lambda (k) (contains? s k)) all) (get s [[[300]]])])"

        #expect(MachineRunner.show(program) == "[true nil]")
    }

    @Test(arguments: [
        ("(let ((a {:k 0}) (b (reduce (lambda (m i) (assoc m :k i)) a [1 2]))) [a b])", "[{:k 0} {:k 2}]"),
        ("(reduce (lambda (m _) (assoc m :k m)) {:k 0} [1 2])", "{:k {:k {:k 0}}}"),
        (
            "(let ((b (reduce (lambda (m i) (assoc m :k [i (lambda () (first (:k m)))])) {} [1 2 3]))) ((second (:k b))))",
            "2"
        ),
    ])
    func `a map that is used again is not overwritten`(_ row: (String, String)) {
        #expect(MachineRunner.show(row.0) == row.1)
    }
}
