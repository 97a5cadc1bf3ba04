import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct VisibleParametersTests {
    @Test func `secrets are listed without their values, and internal parameters are hidden`() {
        var program = JobSubmission(
            name: "clicks.fl",
            source: [],
            parameters: [
                "in": "/data", "kafka.sasl.password": "a", "kafka.ssl.key.pem": "b", "API-Token": "c", "keys": "500",
                "weir.mine": "7",
            ]
        )
        program.submittedAt = 5

        let parameters = program.visibleParameters

        #expect(parameters.values == ["in": "/data", "keys": "500", "weir.mine": "7"])
        #expect(parameters.secrets == ["API-Token", "kafka.sasl.password", "kafka.ssl.key.pem"])
    }
}
