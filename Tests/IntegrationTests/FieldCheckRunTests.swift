import Foundation
import Testing

/// The field diagnostics that are derived from the first records of the input before a job runs.
@Suite struct FieldCheckRunTests {
    private let folder: TemporaryFolder

    init() throws {
        self.folder = try TemporaryFolder()
        try self.folder.write(
            "{\"user\":{\"name\":\"ann\"},\"cents\":\"5\"}\n{\"user\":{\"name\":\"bob\"}}\n",
            to: "in/a.json"
        )
    }

    private func write(map: String, input: String = "in/*.json") throws {
        try self.folder.write(
            """
            (define-mapreduce job
              :input (distributed-files (param "input" "\(input)") :format 'json)
              :output (distributed-path "out")
              :map (lambda (order) \(map)))
            """,
            to: "job.fl"
        )
    }

    @Test(arguments: ["check", "run"])
    func `a misspelt JSON field is reported once and refuses the job`(command: String) throws {
        try self.write(map: "(emit (get (get order :user) :nmae) (get (get order :user) :nmae))")

        let outcome = try WeirProcess([command, "job.fl"], in: self.folder).wait()

        #expect(outcome.code == 2)
        let message = "error[unknown-field]: none of the first records of 'in/a.json' has a field 'nmae' in 'user'"
        #expect(outcome.notes.components(separatedBy: message).count == 2, "\(outcome.notes)")
        expect(outcome.notes, contains: ["did you mean 'name'?"])
    }

    @Test func `a string used as a number is reported, even if the command line names the files`() throws {
        try self.write(map: "(when (= (get order :cents) 5) (emit 1 1))", input: "none")

        let outcome = try WeirProcess(["check", "job.fl", "-D", "input=in/a.json"], in: self.folder).wait()

        expect(outcome.notes, contains: ["error[text-as-number]: (get order :cents) is text, which never equals"])
    }
}
