// `holdfast demo`.

#include <memory>

#include "appliance/cli/command_tree.h"
#include "appliance/demo/demo.h"

namespace holdfast {

void add_demo_command(CommandTree& tree) {
  const auto options = std::make_shared<DemoOptions>();
  CLI::App* demo = tree.add(tree.root(), "demo", "Run a one-minute demo with an outage and two crashes",
                            "  holdfast demo\n  holdfast demo --messages 100000 --json");
  demo->add_option("--messages", options->messages, "Number of messages to publish")
      ->capture_default_str()
      ->check(CLI::Range(100u, 100'000'000u));
  demo->add_flag("--json", options->json, "Print the results as JSON");
  demo->add_flag("--keep", options->keep, "Keep the demo's directory");
  tree.on_run(demo, [options] { return run_demo(*options); });
}

}  // namespace holdfast
