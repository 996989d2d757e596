// Fails or handles an error in the way that the second argument names, with the logger that the first names.
#include <glog/logging.h>

#include <cassert>
#include <climits>
#include <iomanip>
#include <iostream>
#include <stdexcept>
#include <string>
#include <vector>

int main(int count, char **arguments) {
    const std::string style = arguments[1], name = arguments[2];
    std::vector<int> entries(1);
    if (name == "uncaught") {
        return entries.at(5);
    } else if (name == "assertion") {
        assert(count == 0);  // The assertion.
    } else if (name == "check") {
        CHECK_EQ(count, 0) << "the index is past the log";  // The check.
    } else if (name == "library-assertion") {
        return entries[5];
    } else if (name == "overflow") {
        std::cout << INT_MAX - 1 + count << std::endl;  // The defect.
    } else {
        try {
            return entries.at(5);
        } catch (const std::exception &error) {
            if (style == "json") {
                std::cerr << R"({"level":"error","message":"runtime error: bad request","what":)"
                          << std::quoted(error.what()) << "}\n";
            } else {
                LOG(ERROR) << "runtime error: " << error.what();
            }
        }
    }
}
