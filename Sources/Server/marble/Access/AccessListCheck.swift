#if Security
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    /// Checks a line of an access list as nodes do, before it is printed or added to a file.
    enum AccessListCheck {
        /// The end of a line for the values of `--on`.
        static func field(ofGrants grants: [String], role: FlightRole) throws(ServerError) -> String
        {
            do {
                return try AccessListText.field(ofGrants: grants, limit: role)
            } catch {
                throw ServerError(.configuration, "--on is invalid: \(error.message)", cause: error)
            }
        }

        static func check(_ line: String) throws(ServerError) {
            do {
                try AccessListText.check(line)
            } catch {
                throw ServerError(.configuration, error.message, cause: error)
            }
        }
    }
#endif
