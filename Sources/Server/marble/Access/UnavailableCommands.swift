// The commands that a build with the trait `Plaintext` refuses by name.

#if !Security
    import ArgumentParser
    import MarbleServer

    protocol UnavailableCommand: ParsableCommand {}

    extension UnavailableCommand {
        static func unavailable(_ name: String) -> CommandConfiguration {
            CommandConfiguration(
                commandName: name, abstract: "Not in this build; `make build` includes it.")
        }

        func run() throws {
            try NodeSecurity.refuse("the command \(Self.configuration.commandName ?? "")")
        }
    }

    struct TokenCommand: UnavailableCommand {
        static let configuration = unavailable("token")

        @Argument(parsing: .captureForPassthrough, help: .hidden)
        var arguments: [String] = []
    }

    struct PasswordCommand: UnavailableCommand {
        static let configuration = unavailable("password")

        @Argument(parsing: .captureForPassthrough, help: .hidden)
        var arguments: [String] = []
    }

    struct CertificatesCommand: UnavailableCommand {
        static let configuration = unavailable("certificates")

        @Argument(parsing: .captureForPassthrough, help: .hidden)
        var arguments: [String] = []
    }
#endif
