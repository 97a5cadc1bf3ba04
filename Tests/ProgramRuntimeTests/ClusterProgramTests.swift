import ClusterCore
import ClusterService
import FluentSyntax
import JobExecution
import JobPlan
import JobsCore
import Testing

@testable import ProgramRuntime

/// Tests of programs that use a simulated cluster.
///
/// `RemoteClusterTests` and `scripts/eval-cluster` use real clusters.
@Suite struct ClusterProgramTests {
    @Test func `a program sees the cluster's nodes, its leader, and the node that it is connected to`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (println (map (lambda (node) (get node :id)) (cluster:nodes)))
            (println (cluster:node-count) (get (cluster:leader) :id) (get (cluster:self) :address))
            """
        )

        #expect(run.lines == ["[1 2]", "2 2 a:1"])
    }

    @Test func `a proposed value can be read, deleted, and changed by compare-and-swap`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (define-raft-node settings :election-timeout 300 :heartbeat-interval 100)
            (raft:propose settings {:operation 'set :key "limit" :value {:most 5}})
            (println (raft:read settings "limit" :consistency 'linearizable))
            (println (raft:propose settings {:operation 'cas :key "limit" :expected {:most 5} :value 6})
                     (raft:propose settings {:operation 'cas :key "limit" :expected {:most 5} :value 7})
                     (raft:read settings :limit))
            (println (raft:propose settings {:operation 'delete :key "limit"})
                     (raft:propose settings {:operation 'delete :key "limit"})
                     (raft:read settings "limit"))
            """
        )

        #expect(run.lines == [#"{"most" 5}"#, "true false 6", "true false nil"])
        #expect(cluster.times["settings"] == GroupTimes(electionTimeout: 300, heartbeatInterval: 100))
    }

    @Test func `compare-and-swap compares values by equality, not by how they were written`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (define-raft-node settings)
            (define (exchange old new) (raft:propose settings {:operation 'cas :key "k" :expected old :value new}))
            (println (exchange nil {:a 1 :b 2}) (exchange {:b 2 :a 1.0} nil) (exchange nil "x") (exchange :x 1))
            (println (exchange nil 2) (raft:read settings "k"))
            """
        )

        #expect(run.lines == ["true true true true", "false 1"])
    }

    @Test func `a state that cannot be restored stops the program before it persists a new state`() throws {
        var options = RunOptions()
        options.access = MemoryCluster()
        let program = """
            (define-raft-node settings :restore (lambda () "garbage") :persist (lambda (state) (println state)))
            (raft:propose settings {:operation 'set :key "k" :value 1})
            """
        let recorder = Recorder()

        let outcome = try MemoryCluster.outcome(of: program, options: options, observer: recorder)

        guard case .failed(let text) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(text.contains("settings") && text.contains("a map or nil"))
        #expect(recorder.lines.isEmpty)
    }

    @Test func `changes made by the persist function do not trigger it again`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (define-raft-node log
              :persist (lambda (state)
                         (println (get state "n"))
                         (raft:propose log {:operation 'set :key "n" :value (+ 1 (get state "n"))})))
            (raft:propose log {:operation 'set :key "n" :value 1})
            (raft:propose log {:operation 'set :key "m" :value 1})
            """
        )

        #expect(run.lines == ["1", "2"])
    }

    @Test func `a new Raft node starts with the restored state, and an existing one does not`() throws {
        let cluster = MemoryCluster()
        let program = """
            (define-raft-node settings :restore (lambda () (println "restoring") {:limit 5 :name "a"}))
            (println (raft:read settings "limit") (raft:read settings "name"))
            (raft:propose settings {:operation 'set :key "limit" :value 6})
            """

        #expect(try cluster.run(program).lines == ["restoring", "5 a"])
        #expect(try cluster.run(program).lines == ["6 a"])
    }

    @Test func `the persist function gets the state once per form, even after a garbage collection`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (define-raft-node settings :persist (let ((word "kept")) (lambda (state) (println word state))))
            (define waste (reduce + (map (lambda (n) (count (range n))) (range 3000))))
            (do (raft:propose settings {:operation 'set :key "a" :value 1})
                (raft:propose settings {:operation 'set :key "a" :value 2}))
            """
        )

        #expect(run.lines.count == 1)
        #expect(run.lines.first?.hasPrefix("kept ") == true)
        #expect(run.lines.first?.contains("2") == true)
    }

    @Test func `a program is notified of nodes that join and leave until it is stopped`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (cluster:on-node-join (lambda (node) (println "joined" (get node :id))))
            (cluster:on-node-leave (lambda (node) (println "left" (get node :id))))
            """,
            looks: [[1, 2], [1, 2, 3], [1, 3], [1, 3, 2]]
        )

        #expect(run.lines == ["joined 3", "left 2", "joined 2"])
        #expect(run.isCancelled)
    }

    @Test func `a submitted job runs on the cluster with the options that it was defined with`() throws {
        let cluster = MemoryCluster()

        let run = try cluster.run(
            """
            (define places ["a" "b"])
            (define-mapreduce count-words
              :input (distributed-files (first places))
              :output (distributed-path (str "out-" (count places)))
              :map (lambda (line) (emit line 1))
              :reduce (lambda (word ones) (emit word (sum ones))))
            (let ((job (submit-job count-words)))
              (await (job:wait-completion job))
              (println (job:id job) (job:status job)))
            """,
            submits: true
        )

        #expect(run.lines == ["job-7 :finished"] || run.lines == ["job-7 finished"])
        let job = try #require(cluster.submitted.first)
        #expect(job.job == "count-words")
        let program = try #require(Frontend.check(SourceFile(name: job.name, bytes: job.source)).program)
        let submitted = try #require(SubmittedJob(job.job, optionValues: job.optionValues))
        guard case .job(let definition) = try submitted.definition(in: program) else {
            Issue.record("the submitted job is not a batch job")
            return
        }
        #expect(definition.output.arguments == [.string(Array("out-2".utf8))])
    }

    @Test func `cluster:join succeeds in a program that already runs on a cluster`() throws {
        let run = try MemoryCluster().run(#"(cluster:join "shop" :seeds ["a:1"]) (println (cluster:node-count))"#)

        #expect(run.lines == ["2"])
    }

    @Test func `a program that runs on a cluster cannot join one with another name`() throws {
        var options = RunOptions()
        options.access = MemoryCluster(name: "staging")

        let outcome = try MemoryCluster.outcome(of: #"(cluster:join "shop")"#, options: options, observer: Recorder())

        #expect("\(outcome)".contains("was submitted to the cluster"))
    }
}
