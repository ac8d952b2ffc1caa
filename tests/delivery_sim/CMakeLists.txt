# The delivery simulator; main.cc says how to run it.
#
# The scheduler and the uplinks are compiled again, optimized. Everything else comes from the product's libraries.
file(GLOB_RECURSE scheduler CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/forwarder/delivery/*.cc)
file(GLOB uplink CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/forwarder/uplink/*.cc)
list(FILTER uplink EXCLUDE REGEX "/(metered_socket|network|uplink_config|uplink_store)\\.cc$")
file(GLOB simulator CONFIGURE_DEPENDS *.cc)

foreach(part simulator scheduler uplink)
  add_library(delivery_sim_${part} OBJECT ${${part}})
  set_target_properties(delivery_sim_${part} PROPERTIES UNITY_BUILD "$CACHE{CMAKE_UNITY_BUILD}" UNITY_BUILD_BATCH_SIZE 0)
  target_include_directories(delivery_sim_${part} PRIVATE ${CMAKE_SOURCE_DIR})
  target_compile_options(delivery_sim_${part} PRIVATE -O1 $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  target_link_libraries(delivery_sim_${part} PRIVATE fmt::fmt)
endforeach()

# The simulator defines Spool, MeteredSocket and UplinkStore itself. The linker takes the first definition.
function(add_simulator name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE delivery_sim_simulator delivery_sim_uplink holdfast_test_support
                                        holdfast_appliance)
  target_link_options(${name} PRIVATE LINKER:--allow-multiple-definition)
  holdfast_link_optimized_strings(${name})
endfunction()

add_simulator(delivery_sim $<TARGET_OBJECTS:delivery_sim_scheduler>)
function(add_simulation tier name)
  add_test(NAME ${name} COMMAND ${run_test} $<TARGET_FILE:delivery_sim> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS integration TIMEOUT 900)
  add_to_tier(${tier} ${name} NEEDS delivery_sim)
endfunction()

add_simulation(extended delivery_sim --seeds 1..100)
add_simulation(extended delivery_sim_hub --hub --seeds 1..30)
add_simulation(extended delivery_sim_scripts --scripts --seeds 1..20)
foreach(first RANGE 1 20000 1000)
  math(EXPR last "${first} + 999")
  add_simulation(full delivery_sim_whole_${last} --seeds ${first}..${last})
endforeach()
add_simulation(full delivery_sim_hub_whole --hub --seeds 1..300)
add_simulation(full delivery_sim_scripts_whole --scripts --seeds 1..100)
# Seeds beyond those that show a rare case: a cut that hits a record among transfers, and a refund that lets the next photo fit.
# In 7055 and 14266, other records join a batch after a failure with a large response.
# In 3314 and 11164, a record hangs while its subject's newest one waits.
# In 5270, a large record follows a failure on a budget. In 6161, one cut hits records of several subjects.
# In 6865, a record ends each connection of an erratic target. In 18006, an outage follows one repaired record.
# In 9325, connections fail on a budget after one record has. In 19581, a lane's newest record gets a successor.
foreach(seed 3314 5270 6161 6865 7055 9325 10410 11164 14266 17760 18006 19581)
  add_simulation(extended delivery_sim_${seed} --seed ${seed})
endforeach()
# A subject gets a lane while that of its site has skipped one of its records.
add_simulation(extended delivery_sim_hub_5642 --hub --seed 5642)
# During an outage, readings hide a command of a lower priority.
add_simulation(extended delivery_sim_scripts_331 --scripts --seed 331)

# mutants/Dn-NAME.patch breaks rule Dn in one file, whose functions then replace those of the product's library.
# Dn-scripts-NAME.patch is run with --scripts.
find_program(PATCH patch REQUIRED)
file(GLOB mutants CONFIGURE_DEPENDS mutants/*.patch)
foreach(patch ${mutants})
  get_filename_component(name ${patch} NAME_WE)
  string(REGEX MATCH "^D[0-9]+" rule ${name})
  file(STRINGS ${patch} target REGEX "^--- a/")
  string(REPLACE "--- a/" "${CMAKE_SOURCE_DIR}/" source ${target})
  add_custom_command(OUTPUT ${name}.cc DEPENDS ${patch} ${source}
                     COMMAND ${PATCH} --quiet --fuzz=0 -o ${name}.cc ${source} ${patch})
  add_simulator(delivery_mutant_${name} EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  holdfast_reuse_precompiled(delivery_mutant_${name})
  set(mode "")
  if(name MATCHES "-scripts-")
    set(mode --scripts)
  endif()
  add_test(NAME delivery_mutant_${name} COMMAND delivery_mutant_${name} ${mode} --seeds 1..1000 --rule ${rule})
  set_tests_properties(delivery_mutant_${name} PROPERTIES LABELS mutants TIMEOUT 900
                       PASS_REGULAR_EXPRESSION "${rule} is broken by")
  add_to_tier(full delivery_mutant_${name} NEEDS delivery_mutant_${name})
endforeach()
