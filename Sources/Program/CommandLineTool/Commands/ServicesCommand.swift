import APIClient
import ArgumentParser
import ServingCore

/// `weir services`, which lists the service instances of a cluster.
struct ServicesCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "services",
        abstract: "List the instances of services, with their health, rates and latencies.",
        discussion: """
            With the name of a service, it lists the endpoints and operations of each instance. Failing health \
            checks and open circuit breakers follow the table.

              weir services
              weir services user-service --watch
            """
    )

    @Argument(help: "The name of the service to show.")
    var name: String?

    @OptionGroup var watching: WatchOptions
    @OptionGroup var options: ServerOptions

    func perform(_ console: Console) -> CommandStatus {
        self.watching.show(console) {
            switch self.options.ask(.get, "/v1/services", as: ServicesDocument.self, console) {
            case .failure(let problem): .init(problem)
            case .success(let document):
                .init(self.options.json ? nil : MarkedText(ServicesReport(document).text(of: self.name)))
            }
        }
    }
}
