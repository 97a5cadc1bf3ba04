import JobsCore
import Testing

@Suite struct RunSettingsTests {
    @Test(arguments: [
        (["a", "b", "c"], nil, 12), (["a", "a", "a"], nil, 4), (["a", "b", "c"], 2, 8), (["a"], 6, 6),
        ((0..<2_000).map { "\($0)" }, nil, RunSettings.parallelismLimit), ([], nil, nil),
    ])
    func `a batch job gets the processors of its workers' machines, and a thread for each worker`(
        hosts: [String],
        workerCount: Int?,
        parallelism: Int?
    ) {
        var settings = RunSettings()
        settings.workerCount = workerCount

        settings.fixParallelism(on: hosts, processorCount: 4)

        #expect(settings.parallelism == parallelism)
    }

    @Test func `an explicit parallelism is not changed`() {
        var settings = RunSettings()
        settings.parallelism = 3

        settings.fixParallelism(on: ["a", "b"], processorCount: 4)

        #expect(settings.parallelism == 3)
    }
}
