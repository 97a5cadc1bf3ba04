import APIClient
import CoreTypes
import Foundation
import JobExecution
import JobsCore
import ModelConnectors
import SimulatedKernel

/// Experiments with Python functions that never succeed.
extension ClusterStreams {
    /// Makes every call of the running job fail until the job has failed.
    func crashChildAlways(_ random: inout SplitMix64) {
        guard let job = self.job(of: self.last) else { return }
        self.life.children.lasting[StreamProgram.identity] = random.pick(ChildFault.allCases)
        self.expectExhaustedRestarts(of: job.id)
        self.life.children.lasting = [:]
    }

    /// Submits another job, whose calls fail from the first.
    func crashNewChildAlways(_ random: inout SplitMix64) {
        self.life.children.lasting["crashing"] = random.pick(ChildFault.allCases)
        self.expectExhaustedRestarts(of: self.submitJob(calling: "crashing"))
    }

    /// Submits a job for each definite error.
    func submitWrongPython() {
        for error in ChildError.allCases {
            let job = self.failedJob(self.submitJob(calling: error.rawValue))
            guard Self.failureCount(of: job) > 0 || job.result?.failure?.contains(error.rawValue) != true else {
                continue
            }
            self.world.violate("a definite error fails the first start without a restart", job.json)
        }
    }

    private func submitJob(calling function: String) -> String {
        let name = function.lowercased()
        let program = StreamProgram(name, .copy, from: "in", to: name, .topic, in: self.world)
        program.function = function
        self.submit(program, seconds: 60)
        var id: String?
        self.world.expect("a valid program is accepted") {
            id = self.job(of: program)?.id
            return id == nil ? program.file : nil
        }
        return id ?? ""
    }

    private func expectExhaustedRestarts(of id: String) {
        let job = self.failedJob(id)
        guard Self.failureCount(of: job) >= RestartBudget.stream.failureLimit - 1 else {
            self.world.violate("a job uses its restarts before it fails", job.json)
        }
        guard job.result?.failure?.contains("its Python process") == true else {
            self.world.violate("a failed job names its cause", job.json)
        }
    }

    private func failedJob(_ id: String) -> JobDocument {
        var job: JobDocument?
        self.world.expect("a function that always fails ends its job") {
            job = self.cluster.job(id)
            return job?.state == .failed ? nil : job.json
        }
        guard let job else { preconditionFailure("the expectation has found the job") }
        return job
    }

    static func failureCount(of job: JobDocument) -> Int {
        job.restarts?.reasons.filter(\.isFailure).reduce(0) { $0 + Int($1.count) } ?? 0
    }
}
