// Runs the statements of h2_driver.cc on an in-memory H2 database in Oracle mode. Prints its loopback port at startup.
//
// H2 executes every statement except ALTER SESSION, which is only recorded in the table session_log. The bridge adds
// what H2 lacks: Oracle's catalog views, three functions, ORA numbers, and the restrictions in check().
//
// A request and a response are each one line of words. A value is a type letter and hexadecimal bytes: n for NULL, a or
// x for ASCII, w for UTF-16 and b for binary, in upper case if it is bound as a long value.
//   request:  login USER PASSWORD | execute STATEMENT ROWS VALUE... | manual | automatic | commit | rollback
//   response: ORA-NUMBER MESSAGE AFFECTED -FAILED-ROWS(y/n) -COLUMN-TYPES CELL...
import java.io.*;
import java.net.*;
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.util.*;

public class H2Bridge {
  static final String URL = "jdbc:h2:mem:upstream;MODE=Oracle;DB_CLOSE_DELAY=-1;LOCK_TIMEOUT=20000;TIME ZONE=UTC";
  static final HexFormat HEX = HexFormat.of();
  static final Map<Integer, Integer> ORA = Map.ofEntries(
      Map.entry(23505, 1), Map.entry(23502, 1400), Map.entry(22001, 12899), Map.entry(22003, 1438),
      Map.entry(22004, 1438), Map.entry(22018, 1722), Map.entry(23513, 2290), Map.entry(23506, 2291),
      Map.entry(42102, 942), Map.entry(42122, 904), Map.entry(40001, 60), Map.entry(50200, 54), Map.entry(90131, 54));
  static final String SETUP = """
      CREATE TABLE session_log (entry VARCHAR2(1000));
      CREATE ALIAS SYS_CONTEXT FOR 'H2Bridge.sysContext';
      CREATE ALIAS ASCIISTR FOR 'H2Bridge.asciiStr';
      CREATE SCHEMA DBMS_LOB;
      CREATE ALIAS DBMS_LOB.SUBSTR FOR 'H2Bridge.lobSubstr';
      CREATE VIEW all_tables AS SELECT table_schema owner, table_name,
        CASE WHEN table_type LIKE '%TEMPORARY' THEN 'Y' ELSE 'N' END temporary FROM information_schema.tables;
      CREATE VIEW all_tab_columns AS SELECT table_schema owner, table_name, column_name,
        CASE data_type WHEN 'CHARACTER VARYING' THEN 'VARCHAR2' WHEN 'CHARACTER' THEN 'CHAR'
          WHEN 'BINARY VARYING' THEN 'RAW' WHEN 'BINARY LARGE OBJECT' THEN 'BLOB'
          WHEN 'CHARACTER LARGE OBJECT' THEN 'CLOB' WHEN 'NUMERIC' THEN 'NUMBER' WHEN 'DECFLOAT' THEN 'NUMBER'
          WHEN 'DOUBLE PRECISION' THEN 'BINARY_DOUBLE'
          WHEN 'TIMESTAMP' THEN CASE datetime_precision WHEN 0 THEN 'DATE' ELSE 'TIMESTAMP(6)' END
          WHEN 'TIMESTAMP WITH TIME ZONE' THEN 'TIMESTAMP(9) WITH TIME ZONE' ELSE data_type END data_type,
        character_maximum_length data_length, numeric_precision data_precision,
        CASE WHEN declared_numeric_precision IS NOT NULL THEN numeric_scale END data_scale,
        CASE WHEN data_type IN ('CHARACTER VARYING', 'CHARACTER') THEN character_maximum_length ELSE 0 END char_length,
        'B' char_used, 'USING_NLS_COMP' collation FROM information_schema.columns;
      CREATE VIEW all_constraints AS SELECT table_schema owner, table_name, constraint_name,
        LEFT(constraint_type, 1) constraint_type, 'ENABLED' status, 'IMMEDIATE' deferred
        FROM information_schema.table_constraints;
      CREATE VIEW all_cons_columns AS SELECT table_schema owner, constraint_name, column_name, ordinal_position position
        FROM information_schema.key_column_usage;
      CREATE VIEW all_indexes AS SELECT index_schema owner, index_name, table_schema table_owner, table_name,
        CASE index_type_name WHEN 'INDEX' THEN 'NONUNIQUE' ELSE 'UNIQUE' END uniqueness, 'VALID' status
        FROM information_schema.indexes WHERE NOT is_generated;
      CREATE VIEW all_ind_columns AS SELECT index_schema index_owner, index_name, column_name,
        ordinal_position column_position FROM information_schema.index_columns
      """;

  public static String sysContext(String space, String name) {
    return "PUBLIC";
  }

  public static String asciiStr(String text) {
    StringBuilder out = new StringBuilder();
    for (char c : text.toCharArray()) out.append(c < 128 ? String.valueOf(c) : String.format("\\%04X", (int) c));
    return out.toString();
  }

  public static byte[] lobSubstr(byte[] lob, int amount, int from) {
    return lob == null ? null : Arrays.copyOfRange(lob, from - 1, Math.min(lob.length, from - 1 + amount));
  }

  public static void main(String[] arguments) throws Exception {
    Thread.currentThread().setContextClassLoader(H2Bridge.class.getClassLoader());
    DriverManager.getConnection(URL + ";BUILTIN_ALIAS_OVERRIDE=TRUE").createStatement().execute(SETUP);
    ServerSocket listener = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
    System.out.println(listener.getLocalPort());
    for (;;) {
      Socket socket = listener.accept();
      new Thread(() -> new H2Bridge().serve(socket, arguments[0])).start();
    }
  }

  Connection database;
  boolean latin1;  // the user of that name has a database that is not Unicode
  boolean autonomous;  // the user of that name may not set COMMIT_WAIT, and starts with parallel DML
  boolean parallel;
  final Set<String> written = new HashSet<>();  // the tables that this transaction has changed in parallel

  void serve(Socket socket, String password) {
    try (socket; Connection opened = DriverManager.getConnection(URL)) {
      database = opened;
      socket.setTcpNoDelay(true);
      BufferedReader in = new BufferedReader(new InputStreamReader(socket.getInputStream()));
      for (String line; (line = in.readLine()) != null;)
        socket.getOutputStream().write((respond(line.split(" "), password) + "\n").getBytes());
    } catch (IOException | SQLException ended) {
      // Closing the connection rolls back.
    }
  }

  String respond(String[] words, String password) {
    try {
      if (!words[0].equals("execute")) written.clear();
      switch (words[0]) {
        case "execute" -> {
          return execute((String) value(words[1]), Integer.parseInt(words[2]), Arrays.copyOfRange(words, 3, words.length));
        }
        case "login" -> {
          log("LOGIN " + value(words[1]));
          latin1 = "latin1".equals(value(words[1]));
          parallel = autonomous = "autonomous".equals(value(words[1]));
          if (!password.equals(value(words[2]))) throw ora(1017);
        }
        case "commit" -> database.commit();
        case "rollback" -> database.rollback();
        default -> database.setAutoCommit(words[0].equals("automatic"));
      }
      return "0 x 0 - -";
    } catch (SQLException error) {
      return describe(error) + " 0 - -";
    }
  }

  static SQLException ora(int number) {
    return new SQLException("", "ORA", number);
  }

  static String describe(SQLException error) {
    int number = "ORA".equals(error.getSQLState()) ? error.getErrorCode() : ORA.getOrDefault(error.getErrorCode(), 900);
    String text = number == 1400 ? "(\"PUBLIC\".\"T\".\"" + error.getMessage().split("\"")[1] + "\")" : error.getMessage();
    if (number == 900) System.err.println(text);
    return number + " x" + HEX.formatHex(String.format("ORA-%05d: %s", number, text).getBytes());
  }

  void log(String entry) throws SQLException {
    try (PreparedStatement insert = database.prepareStatement("INSERT INTO session_log VALUES (?)")) {
      insert.setString(1, entry);
      insert.execute();
    }
  }

  // Oracle takes every empty value for NULL.
  Object value(String word) {
    if (word.length() == 1) return null;
    byte[] bytes = HEX.parseHex(word, 1, word.length());
    char type = Character.toLowerCase(word.charAt(0));
    if (type == 'b') return bytes;
    String text = new String(bytes, type == 'w' ? StandardCharsets.UTF_16LE : StandardCharsets.US_ASCII);
    return latin1 ? text.replaceAll("[^\\x00-\\xff]", "?") : text;
  }

  // What H2 accepts and Oracle 19c does not.
  static void check(String sql, List<String> row) throws SQLException {
    if (sql.contains("?),(?")) throw ora(933);
    if (sql.contains(" IN (?") && row.size() > 1000) throw ora(1795);
    if (sql.startsWith("SELECT") && !sql.contains(" FROM ")) throw ora(923);
    boolean afterLong = false;
    for (String word : row) {
      char type = word.charAt(0);
      boolean isLong = Character.isUpperCase(type);
      int size = word.length() / (type == 'w' ? 4 : 2);
      if (isLong ? sql.startsWith("SELECT") : size > (type == 'b' ? 2000 : 4000)) throw ora(1461);
      if (afterLong && !isLong && type != 'b' && size > 1000) throw ora(24816);
      afterLong |= isLong;
    }
  }

  // Rows after one that fails are still executed.
  String execute(String sql, int rows, String[] values) throws SQLException {
    if (sql.startsWith("ALTER SESSION")) {
      if (autonomous && sql.contains("COMMIT_WAIT")) throw ora(1031);
      parallel &= !sql.endsWith("DISABLE PARALLEL DML");
      log(sql);
      return "0 x 0 - -";
    }
    if (parallel && written.stream().anyMatch(sql::contains)) throw ora(12838);
    if (parallel && (sql.startsWith("INSERT") || sql.startsWith("UPDATE")))
      written.add('"' + sql.split("\"")[1] + '"');
    int width = values.length / rows, affected = 0;
    String error = null;
    StringBuilder failed = new StringBuilder("-"), result = new StringBuilder("-");
    try (PreparedStatement statement = database.prepareStatement(sql)) {
      for (int number = 0; number < rows; ++number) {
        List<String> row = Arrays.asList(values).subList(number * width, (number + 1) * width);
        try {
          check(sql, row);
          for (int i = 0; i < width; ++i) statement.setObject(i + 1, value(row.get(i)));
          if (statement.execute()) appendRows(statement.getResultSet(), result);
          affected += Math.max(0, statement.getUpdateCount());
          failed.append('n');
        } catch (SQLException refused) {
          if (error == null) error = describe(refused);
          failed.append('y');
        }
      }
    }
    return (error == null ? "0 x" : error) + " " + affected + " " + failed + " " + result;
  }

  static void appendRows(ResultSet rows, StringBuilder out) throws SQLException {
    boolean[] binary = new boolean[rows.getMetaData().getColumnCount()];
    for (int i = 0; i < binary.length; ++i) {
      binary[i] = rows.getMetaData().getColumnTypeName(i + 1).startsWith("BINARY");
      out.append(binary[i] ? 'b' : 'w');
    }
    while (rows.next()) {
      for (int i = 0; i < binary.length; ++i) {
        if (rows.getObject(i + 1) == null) out.append(" n");
        else if (binary[i]) out.append(" b").append(HEX.formatHex(rows.getBytes(i + 1)));
        else out.append(" w").append(HEX.formatHex(rows.getString(i + 1).getBytes(StandardCharsets.UTF_16LE)));
      }
    }
  }
}
