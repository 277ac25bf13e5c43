// Makes the theme's search understand questions. This script runs in the theme's worker, and sees each message first.
// By itself, the theme stems no word of a question, looks for every word that begins with "I" or "a", and reads --flag as "without flag".
/* global lunr */
{
  const SETUP = 0;
  const QUERY = 2;
  const FILLERS = ["much", "many", "need", "want", "happen", "happens", "s", "t"]; // stop words of questions that Lunr lacks
  const wordsOf = (text) => text.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  const normalize = (text) => text.toLowerCase().replaceAll("-", "_"); // a setting is a flag, a variable and a key of the file
  const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();
  // Words are compared with a space on each side, so that "backup dir" is not found in "backup directory".
  const stemsOf = (html) => ` ${wordsOf(html.replace(/<[^>]*>/g, " ")).map(stem).join(" ")} `;

  const sections = new Map();
  let terms = []; // the stems of the question, without stop words
  let pairs = []; // each two neighbouring stems, with stop words, so that "how many nodes" finds more than "nodes"
  let names = []; // the question's flags, metrics and error codes

  const setUp = (docs) => {
    let page;
    for (const { location, title, text } of docs) {
      const isIntroduction = !location.includes("#");
      if (isIntroduction) page = title;
      const literal = normalize(`${title} ${text}`);
      sections.set(location, { isIntroduction, literal, stems: stemsOf(literal), page: stemsOf(page) });
    }
    // The theme ignores the length of a section, so the longest tables would answer every question.
    const setLengthWeight = lunr.Builder.prototype.b;
    lunr.Builder.prototype.b = function () {
      setLengthWeight.call(this, 0.4);
    };
    lunr.Index.prototype.search = search;
  };

  // A section weighs more if the title of its page fits, if it has the words in their order, and above all if it has a name.
  const weightOf = ({ isIntroduction, literal, stems, page }) => {
    const count = (list, text) => list.filter((words) => text.includes(` ${words} `)).length;
    return (
      (isIntroduction ? 0.4 : 1) * // undoes the theme's bonus for the top of a page
      (1 + count(terms, page) / terms.length) *
      (1 + count(pairs, stems) / terms.length) *
      (names.some((name) => literal.includes(name)) ? 10 : 1)
    );
  };

  const search = function () {
    const hits = this.query((query) => {
      for (const term of terms) {
        // A word that no page has may be one that the reader is still typing.
        query.term(term in this.invertedIndex ? term : `${term}*`, { usePipeline: false });
      }
    });
    // A section that has the rarest words of the question comes before one that repeats the common words.
    const rarity = new Map(terms.map((term) => [term, term in this.invertedIndex ? lunr.idf(this.invertedIndex[term], sections.size) : 0]));
    return hits.map((hit) => {
      const found = Object.keys(hit.matchData.metadata).reduce((sum, term) => sum + (rarity.get(term) ?? 0) ** 2, 1);
      return { ...hit, score: hit.score * Math.sqrt(found) * weightOf(sections.get(hit.ref)) };
    });
  };

  addEventListener("message", ({ data: message }) => {
    if (message.type === SETUP) setUp(message.data.docs);
    if (message.type !== QUERY) return;
    const words = wordsOf(message.data);
    const keywords = words.filter((word) => lunr.stopWordFilter(word) && !FILLERS.includes(word));
    terms = (keywords.length > 0 ? keywords : words).map(stem);
    pairs = words.slice(1).map((word, i) => `${stem(words[i])} ${stem(word)}`);
    names = (message.data.match(/--\w[\w-]*|\w+_\w+|^\w+-[\w-]+$/g) ?? []).map((name) => normalize(name.replace(/^--/, "")));
    message.data = terms.join(" ");
  });
}
