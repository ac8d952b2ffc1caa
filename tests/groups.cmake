# Compiles the test files in groups, one executable each, so that the headers and templates they share are compiled once.
#
# tests/MODULE/.../NAME_test.cc is still the program and the build target MODULE_NAME_test: a link to its group's
# executable, which runs the cases of the file that it is called for (support/test_main.cc).

# In sorted order, a new group starts with each module and with each of these paths. Aim at 2,500 lines.
# Two files of a group cannot have a test suite of the same name.
set(group_starts
    appliance/config/ appliance/control/ appliance/gateway/gateway appliance/sources/ appliance/sources/mqtt/
    appliance/sources/nats/pull_credit appliance/status/
    forwarder/clients/batches/
    forwarder/clients/nats/ forwarder/net/ forwarder/targets/gateway/ forwarder/targets/nats/ forwarder/targets/sql/
    forwarder/uplink/
    integration/delivery/ integration/gateway/ integration/gateway/scaling integration/nats/ integration/sources/
    spool/engine/spool_edges spool/engine/spool_site spool/fs/ spool/record/payload_field)

# These files are compiled alone. So is each that replaces a C function, because that affects the whole executable.
set(ungrouped_tests
    spool_spool_crash_test spool_index_crash_test  # optimized
    spool_pack_crash_test                          # likewise
    spool_posix_file_system_test                   # executes itself
    crypto_independent_reader_test                 # uses nothing of holdfast
    forwarder_target_contract_test                 # defines a function that a header declares
    forwarder_certification_test                   # defines an operator for a type of the product
    appliance_stream_check_test)                   # shares a suite's name with its neighbour

# Sets `test_programs` and `test_groups`, file_of_PROGRAM, group_of_PROGRAM, files_of_GROUP, and module_of_ both.
macro(find_test_groups)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.cc)
  foreach(file ${files})
    cmake_path(GET file STEM program)
    set(module house)
    if(file MATCHES "^([^/]+)/")
      set(module ${CMAKE_MATCH_1})
      set(program ${module}_${program})
    endif()
    set(group ${module})
    foreach(start ${group_starts})
      if(start MATCHES "^${module}/" AND file STRGREATER start)
        string(REGEX REPLACE "/$" "" group ${start})
      endif()
    endforeach()
    file(STRINGS ${file} c_functions REGEX "^extern \"C\"")
    if(NOT "$CACHE{CMAKE_UNITY_BUILD}" OR c_functions OR program IN_LIST ungrouped_tests)
      set(group ${program})
    endif()
    string(MAKE_C_IDENTIFIER ${group}_group group)
    set(file_of_${program} ${file})
    set(module_of_${program} ${module})
    set(module_of_${group} ${module})
    set(group_of_${program} ${group})
    list(APPEND files_of_${group} ${file})
    list(APPEND test_programs ${program})
    list(APPEND test_groups ${group})
  endforeach()
  list(REMOVE_DUPLICATES test_groups)
endmacro()

function(add_group_executable group)
  set(files ${files_of_${group}})
  if(NOT files MATCHES ";")
    add_executable(${group} ${files})
    return()
  endif()
  set(joined ${CMAKE_CURRENT_BINARY_DIR}/${group}.cxx)
  add_custom_command(OUTPUT ${joined} DEPENDS ${files} join_files.cmake VERBATIM
                     COMMAND ${CMAKE_COMMAND} "-DFILES=${files}" -DOUTPUT=${joined}
                             -P ${CMAKE_CURRENT_SOURCE_DIR}/join_files.cmake)
  add_executable(${group} ${joined})
  # After #line, GCC takes a file for a header, and would warn about its file-local types.
  target_compile_options(${group} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

function(add_program_links)
  file(GLOB earlier LIST_DIRECTORIES false ${CMAKE_CURRENT_BINARY_DIR}/*_test)
  foreach(link ${earlier})
    cmake_path(GET link FILENAME program)
    if(NOT program IN_LIST test_programs)
      file(REMOVE ${link})
    endif()
  endforeach()
  foreach(program ${test_programs})
    add_custom_target(${program})
    add_dependencies(${program} ${group_of_${program}})
    file(CREATE_LINK ${group_of_${program}} ${CMAKE_CURRENT_BINARY_DIR}/${program} SYMBOLIC)
  endforeach()
endfunction()
